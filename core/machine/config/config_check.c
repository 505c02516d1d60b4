/* See config_check.h. */
#include "machine/config/config_check.h"

#include <ctype.h>
#include <string.h>

#include "controlplane/api/admission/pod_security/configuration.h"
#include "controlplane/api/audit/audit.h"
#include "controlplane/external_etcd/datastore.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"
#include "lib/codec/pem.h"
#include "lib/codec/quantity.h"
#include "lib/net/http/http_proxy.h"
#include "lib/port/crypto.h"
#include "lib/port/net_prefix.h"
#include "machine/config/config_cluster.h"

const char *config_blame(struct config_value *v, const char *path, const char *expected)
{
    v->json = json_path(v->json, path);
    return expected;
}

bool config_repeats(struct config_value *v, const char *member)
{
    for (const struct json *a = json_first(v->json); a; a = a->next)
        for (const struct json *b = a->next; b; b = b->next)
            if (json_equal(json_get(a, member), json_get(b, member))) {
                v->json = json_get(b, member);
                return true;
            }
    return false;
}

const char *config_choice(const char *const *choices, struct str text)
{
    while (*choices && !str_eq_nocase(str_of(*choices), text))
        choices++;
    return *choices;
}

static struct str copy_lower_case(char *to, struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        to[i] = (char)tolower((unsigned char)text.p[i]);
    return str_make(to, text.n);
}

struct str config_lower_case(struct arena *a, struct str text)
{
    char *copy = arena_zalloc(a, text.n + 1);
    return copy ? copy_lower_case(copy, text) : text;
}

bool config_name_ok(struct str name)
{
    return name.n > 0 && name.n < START_NAME && !names_dns1123_label(name);
}

bool config_host_name_ok(struct str text)
{
    size_t digits = 0; /* of the last label */
    while (digits < text.n && strchr("0123456789", text.p[text.n - 1 - digits]))
        digits++;
    return !names_dns1123_subdomain(text) && digits < text.n && text.p[text.n - 1 - digits] != '.';
}

bool config_node_name_ok(struct str name)
{
    return config_name_ok(name) || (name.n < START_NAME && config_host_name_ok(name));
}

bool config_is_fraction(struct str quantity)
{
    struct quantity q;
    return quantity_parse(quantity, &q, NULL) == 0 && q.nano &&
           strchr("mun", quantity.p[quantity.n - 1]);
}

bool config_endpoint_ok(struct str s)
{
    static const uint8_t any[16];
    struct net_addr a;
    if (net_addr_parse(s, true, &a) == 0)
        return a.port != 0 && memcmp(a.ip, any, a.family == 6 ? 16 : 4) != 0;
    ptrdiff_t colon = str_find_byte(s, ':');
    char host[START_ENDPOINT];
    uint64_t port;
    return colon > 0 && s.n < START_ENDPOINT &&
           !names_dns1123_subdomain(copy_lower_case(host, str_make(s.p, (size_t)colon))) &&
           str_to_u64(str_make(s.p + colon + 1, s.n - (size_t)colon - 1), &port) == 0 && port > 0 &&
           port < 65536;
}

/* ---- certificates ---- */

bool config_pem_ok(struct str text)
{
    return str_find(text, STR("-----BEGIN ")) >= 0;
}

/* Both parts become one text of PEM blocks. */
const char *config_take_ca(struct config_value *v)
{
    const char *cert = json_path_cstr(v->json, "cert"), *key = json_path_cstr(v->json, "key");
    if (!cert[0] || !key[0])
        return "both cert and key";
    if (!str_format(v->config->ca_pem, CONFIG_CA, "%s\n%s\n", cert, key))
        return "at most 16 KiB of PEM text for certificate and key together";
    return NULL;
}

bool config_certificates_ok(struct str pem)
{
    struct pem_block block;
    struct err err = {0};
    size_t count = 0;
    int rc;
    while ((rc = pem_next(&pem, &block, &err)) == 0) {
        struct cert_outline outline;
        if (!str_is(block.label, "CERTIFICATE") || cert_outline(block.text, &outline) < 0)
            return false;
        count++;
    }
    return rc == -E_EOF && count > 0;
}

static const char *check_ca(const char *pem, const char **ret_key)
{
    struct cert_info info;
    struct crypto_key *key = NULL;
    struct err err = {0};
    *ret_key = "ca.cert";
    if (cert_parse(str_of(pem), &info, &err) < 0)
        return "a valid PEM certificate";
    if (!info.is_ca)
        return "a CA certificate: this one lacks CA:TRUE in its basic constraints";
    *ret_key = "ca.key";
    struct str rest = str_of(pem);
    struct pem_block block;
    while (!key && pem_next(&rest, &block, &err) == 0)
        if (str_ends(block.label, STR("PRIVATE KEY")) &&
            crypto_key_parse(block.text, &key, &err) < 0)
            break;
    if (!key)
        return "an unencrypted EC or RSA private key";
    bool fits = key && cert_is_of_key(str_of(pem), key);
    crypto_key_free(key);
    return fits ? NULL : "the private key that matches the certificate";
}

/* ---- registries ---- */

bool config_registry_ok(struct str s)
{
    struct net_addr a;
    uint64_t port;
    ptrdiff_t colon = str_find_byte(s, ':');
    if (str_is(s, "*") || net_addr_parse(s, false, &a) == 0 || net_addr_parse(s, true, &a) == 0)
        return true;
    if (colon >= 0 && (str_to_u64(str_make(s.p + colon + 1, s.n - (size_t)colon - 1), &port) < 0 ||
                       !port || port > 65535))
        return false;
    return !names_dns1123_subdomain(colon < 0 ? s : str_make(s.p, (size_t)colon));
}

bool config_mirror_ok(struct str s)
{
    struct http_url url;
    struct err err = {0};
    char text[HTTP_URL_BYTES];
    bool whole = str_find(s, STR("://")) >= 0;
    return s.n + 8 < sizeof text && str_copy(text, sizeof text, whole ? s : STR("https://")) &&
           (whole || str_copy(text + 8, sizeof text - 8, s)) &&
           http_url_parse(str_of(text), &url, &err) == 0;
}

/* ---- outbound requests ---- */

bool config_proxy_ok(struct str text)
{
    struct http_proxy proxy;
    return http_proxy_parse(text, &proxy, NULL) == 0;
}

bool config_no_proxy_ok(struct str text)
{
    struct net_prefix cidr;
    for (struct str entry; str_split(&text, ',', &entry);) {
        entry = str_trim(entry);
        if (str_is(entry, "*"))
            continue;
        if (str_starts(entry, STR("*.")))
            entry = str_make(entry.p + 1, entry.n - 1);
        if (str_find_byte(entry, ' ') >= 0 || str_find_byte(entry, '*') >= 0 ||
            (str_find_byte(entry, '/') >= 0 && net_prefix_parse(entry, &cidr) < 0))
            return false;
    }
    return true;
}

/* ---- the API ---- */

bool config_https_ok(struct str text)
{
    struct http_url url;
    struct err err = {0};
    return http_url_parse(text, &url, &err) == 0 && url.https;
}

bool config_signal_ok(struct str text)
{
    struct str what = text, of = text;
    if (str_split(&what, '.', &of) && (str_is(of, "memory") || str_is(of, "pid")))
        return str_is(what, "available");
    return (str_is(of, "nodefs") || str_is(of, "imagefs") || str_is(of, "containerfs")) &&
           (str_is(what, "available") || str_is(what, "inodesFree"));
}

const char *config_check_threshold(struct config_value *v)
{
    struct str text = json_str(v->json);
    bool percent = str_ends(text, STR("%"));
    struct quantity q;
    if (json_is(v->json, JSON_INT) && json_i64(v->json, -1) >= 0)
        return NULL;
    if (quantity_parse(str_make(text.p, text.n - percent), &q, NULL) < 0 || q.nano < 0 ||
        (percent && quantity_milli(&q) >= 100 * 1000))
        return "a quantity like 500Mi, or a percentage below 100 like 10%";
    v->tolerated = config_is_fraction(text);
    return v->tolerated ? CONFIG_FRACTION_EXPECTED : NULL;
}

const char *config_check_image_gc(struct config_value *v)
{
    if (json_path_i64(v->json, "low_threshold_percent", 0) <
        json_path_i64(v->json, "high_threshold_percent", 0))
        return NULL;
    return config_blame(v, "low_threshold_percent", "less than high_threshold_percent");
}

const char *config_check_pod_security(struct config_value *v)
{
    return pod_security_configuration_check(v->json, &v->json);
}

static void canonicalize(struct json *value, const char *const *choices)
{
    const char *canonical = config_choice(choices, json_str(value));
    if (canonical)
        value->string = str_of(canonical);
}

static void canonicalize_stages(const struct json *policy_or_rule)
{
    for (struct json *s = json_first(json_get(policy_or_rule, "omitStages")); s; s = s->next)
        canonicalize(
            s, CONFIG_CHOICES("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"));
}

const char *config_check_audit(struct config_value *v)
{
    canonicalize_stages(v->json);
    for (struct json *rule = json_first(json_get(v->json, "rules")); rule; rule = rule->next) {
        canonicalize(json_get(rule, "level"),
                     CONFIG_CHOICES("None", "Metadata", "Request", "RequestResponse"));
        canonicalize_stages(rule);
    }
    struct audit_policy *policy = NULL;
    int rc = audit_policy_new(v->json, &policy, &v->scratch);
    audit_policy_free(policy);
    return rc < 0 ? v->scratch.text : NULL;
}

/* ---- the store ---- */

bool config_etcd_ok(struct str text, struct net_addr *ret_addr)
{
    static const uint8_t one[16] = {[15] = 1};
    struct net_addr a;
    if (net_addr_parse(text, true, &a) < 0 || !a.port)
        return false;
    if (a.family == 6 ? memcmp(a.ip, one, sizeof one) != 0 : a.ip[0] != 127)
        return false;
    *ret_addr = a;
    return true;
}

bool config_ipv6_range_ok(struct str text)
{
    struct net_prefix p;
    return net_prefix_parse(text, &p) == 0 && p.addr.family == 6 && p.bits >= 48 && p.bits < 64;
}

bool config_loopback_ok(struct str text)
{
    struct net_addr a;
    return config_etcd_ok(text, &a);
}

bool config_etcd_endpoint_ok(struct str text)
{
    struct datastore_endpoint endpoint;
    return datastore_endpoint_read(text, &endpoint);
}

bool config_etcd_prefix_ok(struct str text)
{
    return str_starts(text, STR("/")) && !str_ends(text, STR("/"));
}

const char *config_check_etcd(struct config_value *v)
{
    if (json_absent(json_get(v->json, "cert")) != json_absent(json_get(v->json, "key")))
        return "both cert and key, or neither";
    for (const struct json *e = json_first(json_get(v->json, "endpoints")); e; e = e->next)
        if (str_starts(json_str(e), STR("https:")) && json_absent(json_get(v->json, "ca")))
            return "ca, which is required to verify https endpoints";
    return NULL;
}

/* ---- keys that exclude each other ---- */

const char *config_check_whole(struct config_value *v)
{
    const struct config *c = v->config;
    if (c->datastore[0] && c->etcd_listen.family)
        return config_blame(
            v, "store", "either etcd_listen (built-in store) or etcd (external store), not both");
    if (c->join.role && c->ca_pem[0])
        return config_blame(
            v, "ca", "either ca or join, not both: a joining node uses the CA of its cluster");
    if (c->join.role && c->restore[0])
        return config_blame(
            v, "restore",
            "either restore or join, not both: a joining node gets its state from the cluster");
    if (c->datastore[0] && c->join.role == JOIN_CONTROL_PLANE)
        return config_blame(
            v, "join",
            "either a control-plane join or store.etcd, not both: control plane nodes that share "
            "an external etcd need only the same endpoints and ca");
    if (c->datastore[0] && c->restore[0])
        return config_blame(
            v, "restore",
            "either restore or store.etcd, not both: restore an external etcd with its own tools");
    const char *key = NULL, *expected = c->ca_pem[0] ? check_ca(c->ca_pem, &key) : NULL;
    return expected ? config_blame(v, key, expected) : config_take_cluster(v);
}

bool config_absence_matters(struct str section)
{
    return config_choice(CONFIG_CHOICES("cluster", "join", "restore", "store"), section);
}
