/* Validators for the `ok` and `check` columns of config_keys.c: rules that a type and bounds cannot
 * express. The config_take_* functions also fill struct config. */
#ifndef CONFIG_CONFIG_CHECK_H
#define CONFIG_CONFIG_CHECK_H

#include "machine/config/config_keys.h"

/* For a check: blames the member at `path` of the value, and returns `expected`. */
const char *config_blame(struct config_value *v, const char *path, const char *expected);
/* For the check of a list: do two elements have the same `member`? The second is then blamed. */
bool config_repeats(struct config_value *v, const char *member);

/* Domain names have no case (RFC 4343). A terminated copy, or `text` itself without memory. */
struct str config_lower_case(struct arena *a, struct str text);

/* Whether a quantity ends in m, u or n, which for bytes is a mistake. */
bool config_is_fraction(struct str quantity);
#define CONFIG_FRACTION_EXPECTED "a unit like Mi or Gi, as in 512Mi: `m` means thousandths"
#define CONFIG_QUOTES_HINT       "; text that looks like a number or a boolean needs quotes"

/* Whether this is a routable unicast address. */
bool config_host_address_ok(const struct net_addr *a);
/* PEM text with at least one certificate that can be read, and no others. */
bool config_certificates_ok(struct str pem);
bool config_pem_ok(struct str text);
bool config_community_ok(struct str text);
bool config_announced_range_ok(struct str text);
bool config_server_ok(struct str text); /* IP or IP:PORT */
bool config_forwarded_domain_ok(struct str text);
bool config_name_pattern_ok(struct str text);
bool config_cni_path_ok(struct str text);
bool config_interface_ok(struct str text);
bool config_link_ok(struct str text);      /* an interface name or a MAC address */
bool config_host_name_ok(struct str text); /* a DNS name, and not a mistyped IPv4 address */
bool config_ntp_server_ok(struct str text);
bool config_registry_ok(struct str text);
bool config_mirror_ok(struct str text);
bool config_proxy_ok(struct str text);
bool config_no_proxy_ok(struct str text);
bool config_signal_ok(struct str text);
bool config_https_ok(struct str text);
bool config_ipv6_range_ok(struct str text);
bool config_loopback_ok(struct str text);
bool config_etcd_endpoint_ok(struct str text);
bool config_etcd_prefix_ok(struct str text);
bool config_wipe_code_ok(struct str text);
bool config_mount_point_ok(struct str text);

const char *config_take_ca(struct config_value *v);
const char *config_check_join_key(struct config_value *v); /* join.token or join.ca_hash */
const char *config_take_join(struct config_value *v);
const char *config_check_api(struct config_value *v);
const char *config_check_authentication(struct config_value *v);
const char *config_check_issuer_url(struct config_value *v);
const char *config_check_address(struct config_value *v);
const char *config_check_domain(struct config_value *v);
const char *config_check_route(struct config_value *v);
const char *config_check_interface(struct config_value *v);
const char *config_check_pod_network(struct config_value *v);
const char *config_take_network(struct config_value *v);
const char *config_check_audit(struct config_value *v);
const char *config_check_pod_security(struct config_value *v);
const char *config_check_bgp(struct config_value *v);
const char *config_check_routers(struct config_value *v);
const char *config_check_cni_paths(struct config_value *v);
const char *config_check_forward(struct config_value *v);
const char *config_check_rewrite(struct config_value *v);
const char *config_check_etcd(struct config_value *v);
const char *config_check_threshold(struct config_value *v);
const char *config_check_image_gc(struct config_value *v);
const char *config_check_disk_selector(struct config_value *v);
const char *config_check_data_disk(struct config_value *v);
const char *config_check_whole(struct config_value *v);
/* Whether the rules between sections draw conclusions from the absence of this one. */
bool config_absence_matters(struct str section);

#endif
