/* The table of configuration keys; config_keys.h explains its columns. After a change, run
 * tests/golden/manual_test.py --write to regenerate the reference. */
#include "machine/config/config_keys.h"

#include "controlplane/external_etcd/datastore.h"
#include "controlplane/store/backup/backup.h"
#include "kube/registry/pull.h"
#include "lib/ipc/route_feed.h"
#include "lib/net/ntp_client.h"
#include "lib/port/data_disk.h"
#include "lib/port/signature.h"
#include "lib/port/sockets.h"
#include "machine/config/config_audit.h"
#include "machine/config/config_auth_webhooks.h"
#include "machine/config/config_check.h"
#include "machine/config/config_cluster.h"
#include "machine/config/config_disable.h"
#include "machine/config/config_kernel.h"
#include "machine/config/config_keys_existing_disks.h"
#include "machine/config/config_keys_firewall.h"
#include "machine/config/config_keys_network.h"
#include "machine/config/config_keys_node_failure.h"
#include "machine/config/config_keys_pods.h"
#include "machine/config/config_keys_scheduler.h"
#include "machine/config/config_manifests.h"
#include "machine/config/config_node.h"
#include "machine/config/config_pods.h"
#include "machine/config/config_scheduler.h"
#include "machine/config/host_network.h"
#include "machine/config/node_ip.h"

#define KEEP(member) \
    .offset = offsetof(struct config, member), .size = sizeof(((struct config *)0)->member)
#define DOMAIN_TEXT  .type = CONFIG_TEXT, .caseless = true
#define CERTIFICATES "valid PEM certificates"
#define PROXY_URL                               \
    .type = CONFIG_TEXT, .ok = config_proxy_ok, \
    .expected = "a proxy URL like http://[USER:PASSWORD@]HOST:PORT, or the same with https"
#define ONE_OF(...)    .choices = CONFIG_CHOICES(__VA_ARGS__)
#define RESTART(role)  (1u << ROLE_##role)
#define RESTART_FRONTS (RESTART(FRONT) | RESTART(FRONT2) | RESTART(FRONT3) | RESTART(FRONT4))

#define CLUSTER_DEFAULT(text) .default_text = "the cluster's; " text " in a new one"

const struct config_key config_keys[] = {
    {"", .type = CONFIG_OBJECT, .check = config_check_whole},
    {"name", .type = CONFIG_TEXT, .fixed = true, KEEP(name), .ok = config_node_name_ok,
     .expected = CONFIG_NODE_NAME_EXPECTED,
     .default_text = "its stored name, else from DHCP or hardware; on a Linux host, its host name",
     .description =
         "node name: a lower-case host name, which may be fully qualified; up to 63 characters"},
    {"endpoint", DOMAIN_TEXT, .restarts = RESTART(KEYS) | RESTART(CONTROL) | RESTART_FRONTS,
     KEEP(endpoint), .ok = config_endpoint_ok, .expected = "HOST:PORT",
     .default_text = "the virtual IP, else the node's address",
     .description = "control plane endpoint (`HOST:PORT`) for external clients; used in the "
                    "serving certificate and `admin.kubeconfig`"},
    {"ca", .type = CONFIG_OBJECT, .fixed = true, KEEP(ca_pem), .secret = ROLE_SOCKET_CA,
     .check = config_take_ca},
    {"ca.cert", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .default_text = "generated on first start",
     .description =
         "cluster CA certificate (PEM). Stored on first start; later changes are ignored"},
    {"ca.key", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .default_text = "generated on first start",
     .description = "cluster CA private key: EC or RSA, unencrypted PEM"},

    {"join", .type = CONFIG_OBJECT, .fixed = true, .check = config_take_join},
    {"join.endpoints", .type = CONFIG_LIST, .default_text = "discovered on the LAN by mDNS",
     .description = "up to 8 API servers of the cluster to join, tried in order"},
    {"join.endpoints[]", DOMAIN_TEXT, .ok = config_endpoint_ok, .expected = "HOST:PORT"},
    {"join.token", .type = CONFIG_ANY, .all_text = true, KEEP(join_token),
     .check = config_check_join_key, .secret = ROLE_SOCKET_TOKEN,
     .description = "bootstrap token; needed until the node has joined"},
    {"join.ca_hash", .type = CONFIG_ANY, .all_text = true, .check = config_check_join_key,
     .default_text = "none: the token's signature authenticates the cluster",
     .description = "hash of the CA's public key, in the format of kubeadm's "
                    "`--discovery-token-ca-cert-hash`"},
    {"join.role", .type = CONFIG_TEXT, ONE_OF("worker", "control-plane"),
     .default_text = "`worker`", .description = "`worker` or `control-plane`"},

    {"cluster", .type = CONFIG_OBJECT, .fixed = true},
    {"cluster.pod_cidr", .type = CONFIG_TEXT, .check = config_check_cluster_key,
     CLUSTER_DEFAULT("`10.244.0.0/16`"), .description = "IPv4 CIDR of all pods, /8 to /28"},
    {"cluster.pod_cidr_ipv6", .type = CONFIG_TEXT, .check = config_check_cluster_key,
     CLUSTER_DEFAULT("none"),
     .description = "IPv6 CIDR of all pods, /32 to /123; enables dual stack"},
    {"cluster.node_cidr_mask_size", .type = CONFIG_INTEGER, .min = CLUSTER_NODE_BITS_MIN,
     .max = CLUSTER_NODE_BITS_MAX, CLUSTER_DEFAULT("`24`"),
     .description = "prefix length of each Node's part of `pod_cidr`: 16 to 29, and 1 to 16 bits "
                    "longer than that CIDR's"},
    {"cluster.node_cidr_mask_size_ipv6", .type = CONFIG_INTEGER, .min = CLUSTER_NODE_BITS6_MIN,
     .max = CLUSTER_NODE_BITS6_MAX, CLUSTER_DEFAULT("`64`"),
     .description = "the same for `pod_cidr_ipv6`: 48 to 124"},
    {"cluster.service_cidr", .type = CONFIG_TEXT, .check = config_check_cluster_key,
     CLUSTER_DEFAULT("`10.96.0.0/12`"),
     .description = "IPv4 CIDR of cluster IPs, /8 to /28. The API has its first address, and "
                    "cluster DNS its tenth"},
    {"cluster.service_cidr_ipv6", .type = CONFIG_TEXT, .check = config_check_cluster_key,
     CLUSTER_DEFAULT("`fd00:10:96::/108`"),
     .description = "IPv6 CIDR of cluster IPs with dual stack, /32 to /124"},
    {"cluster.domain", DOMAIN_TEXT, .check = config_check_cluster_key,
     CLUSTER_DEFAULT("`cluster.local`"), .description = "DNS domain of Services and pods"},
    {"cluster.node_port_range", .type = CONFIG_TEXT, .check = config_check_cluster_key,
     CLUSTER_DEFAULT("`30000-32767`"), .expected = "FIRST-LAST, like 30000-32767",
     .description = "ports of NodePort Services, as `FIRST-LAST`"},

    {DISABLE_KEY, .type = CONFIG_LIST, .restarts = RESTART(CONTROL) | RESTART(NODE) | RESTART(DNS),
     .cluster_wide = true, .max = 64, .check = config_take_disable, .preset = "[]",
     .description = DISABLE_DESCRIPTION},
    {DISABLE_KEY "[]", .type = CONFIG_TEXT, .choices = disable_names, .expected = DISABLE_EXPECTED},

    {"backup", .type = CONFIG_OBJECT},
    {"backup.passphrase", .type = CONFIG_TEXT, .restarts = RESTART(KEYS), KEEP(passphrase),
     .secret = ROLE_SOCKET_PASSPHRASE, .min = BACKUP_PASSPHRASE_LEAST,
     .expected = "a passphrase of 12 to 255 bytes", .default_text = "backups contain no keys",
     .description = "passphrase (12 to 255 bytes) that encrypts the cluster's keys in each backup"},
    {"restore", .type = CONFIG_TEXT, .fixed = true, KEEP(restore), .expected = "the path of a file",
     .description =
         "backup to restore when the node has no store yet: a path on a Linux host; on the "
         "appliance, a file next to `keelson.yaml`, or `KEELSON-BACKUP` for the partition that "
         "`keelson restore` adds. Ignored once a store exists"},

    {"encryption", .type = CONFIG_OBJECT},
    {"encryption.tpm", .type = CONFIG_BOOL, .fixed = true, .default_text = "`true`",
     .description = "seal the node's keys with its TPM, if it has one. With `false`, the disk "
                    "alone gives them away"},
    {"encryption.recovery_passphrase", .type = CONFIG_TEXT, .restarts = RESTART(NODE),
     .sensitive = true, .withheld = true, .min = BACKUP_PASSPHRASE_LEAST,
     .max = CONFIG_PASSPHRASE - 1, .expected = "a passphrase of 12 to 255 bytes",
     .default_text = "the previous one; on a control plane node that never had one, "
                     "`backup.passphrase`",
     .description = "passphrase (12 to 255 bytes) that unlocks the disk without the TPM"},
    {"encryption.previous_passphrase", .type = CONFIG_TEXT, .restarts = RESTART(NODE),
     .sensitive = true, .withheld = true, .min = BACKUP_PASSPHRASE_LEAST,
     .max = CONFIG_PASSPHRASE - 1, .expected = "a passphrase of 12 to 255 bytes",
     .default_text = "none",
     .description = "recovery passphrase of another node, or from before a reset, that opens the "
                    "encrypted volumes on this node's disks"},

    {"boot_partition", .type = CONFIG_OBJECT},
    {"boot_partition.remove_secrets", .type = CONFIG_BOOL, .restarts = RESTART(NODE),
     .default_text = "`false`",
     .description = "on the appliance, move this file's secrets to the state partition, and erase "
                    "`admin.kubeconfig` and the other secrets beside it"},
    {"boot_partition.imported", .type = CONFIG_LIST, .fixed = true, KEEP(imported),
     .default_text = "none",
     .description = "written by the node: the keys whose values it has moved. A value in the file "
                    "takes precedence"},
    {"boot_partition.imported[]", .type = CONFIG_TEXT},

    {"install", .type = CONFIG_OBJECT, .fixed = true, KEEP(install)},
    {"install.disk", .type = CONFIG_ANY, .all_text = true, .required = true,
     .check = config_check_disk_selector,
     .expected = "the path of a disk, or a mapping with path, size, model or serial",
     .default_text = "the node runs from the disk that it booted from",
     .description = "disk that the appliance installs itself to: a path, or a mapping with any of "
                    "`path`, `size`, `model` and `serial`"},
    {"install.wipe", .type = CONFIG_BOOL, .default_text = "`false`",
     .description = "erase that disk even if it holds data or another Keelson node"},

    NETWORK_ROWS,

    FIREWALL_ROWS,

    NODE_ROWS,

    KERNEL_ROWS,

    {"cloud", .type = CONFIG_OBJECT, .restarts = RESTART(NODE)},
    {"cloud.provider", .type = CONFIG_TEXT, ONE_OF("none", "external"), .default_text = "`none`",
     .description = "`external` leaves the Node's initialization and addresses to a cloud "
                    "controller manager (the kubelet's `--cloud-provider`)"},
    {"cloud.provider_id", .type = CONFIG_TEXT,
     .default_text = "set by the cloud controller manager",
     .description =
         "the Node's `spec.providerID`, unless it has one (the kubelet's `--provider-id`)"},
    {"cloud.provide_node_ip", .type = CONFIG_BOOL, .default_text = "`true`",
     .description = "tell the cloud controller manager the node's IP, which it must then know "
                    "(as with the kubelet's `--node-ip`)"},

    {"outbound", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL) | RESTART(RUNTIME),
     KEEP(outbound), .secret = ROLE_SOCKET_OUTBOUND},
    {"outbound.https_proxy", PROXY_URL, .default_text = "on a Linux host `HTTPS_PROXY`, else none",
     .description = "proxy for `https` URLs, as `http[s]://[USER:PASSWORD@]HOST:PORT`"},
    {"outbound.http_proxy", PROXY_URL, .default_text = "on a Linux host `HTTP_PROXY`, else none",
     .description = "proxy for `http` URLs"},
    {"outbound.no_proxy", .type = CONFIG_LIST,
     .default_text = "on a Linux host `NO_PROXY`, else none",
     .description = "domains, IP addresses and CIDRs to reach without the proxy, in addition to "
                    "the cluster's own"},
    {"outbound.no_proxy[]", .type = CONFIG_TEXT, .ok = config_no_proxy_ok,
     .expected = "a domain, IP address or CIDR, like corp.example or 10.0.0.0/8 (no scheme)"},
    {"outbound.ca", .type = CONFIG_TEXT, .ok = config_certificates_ok, .expected = CERTIFICATES,
     .default_text = "none",
     .description =
         "CA certificates that outbound HTTPS requests trust in addition to the public CAs"},

    {"registries", .type = CONFIG_LIST, .restarts = RESTART(RUNTIME), KEEP(registries),
     .secret = ROLE_SOCKET_REGISTRIES, .max = PULL_REGISTRIES},
    {"registries[]", .type = CONFIG_OBJECT},
    {"registries[].host", DOMAIN_TEXT, .required = true, .ok = config_registry_ok,
     .expected = "a host as it appears in image names, like registry.example:5000 (no scheme, no "
                 "path), or \"*\"",
     .description = "registry host as it appears in image names, or `\"*\"` for all registries"},
    {"registries[].mirrors", .type = CONFIG_LIST, .max = PULL_ENDPOINTS, .default_text = "none",
     .description =
         "up to 8 mirrors, tried in order before the registry. `/v2` is appended to "
         "a URL unless its path has that segment, as in `https://harbor.example/v2/hub`"},
    {"registries[].mirrors[]", .type = CONFIG_TEXT, .ok = config_mirror_ok,
     .expected = "mirrors like mirror.example:5000 or http://10.0.2.2:5000"},
    {"registries[].username", .type = CONFIG_TEXT, .default_text = "none",
     .description = "user name for this host only; a mirror needs its own entry. A pod's "
                    "`imagePullSecrets` take precedence"},
    {"registries[].password", .type = CONFIG_TEXT, .default_text = "none",
     .description = "password for `username`"},
    {"registries[].ca", .type = CONFIG_TEXT, .ok = config_certificates_ok, .expected = CERTIFICATES,
     .default_text = "public CAs",
     .description = "CA certificates trusted for the registry, its mirrors and its token server, "
                    "in addition to the public CAs"},
    {"registries[].plain_http", .type = CONFIG_BOOL, .default_text = "`false`",
     .description = "use HTTP instead of HTTPS, also for mirrors without a scheme"},
    {"registries[].skip_verify", .type = CONFIG_BOOL, .default_text = "`false`",
     .description = "skip TLS certificate verification"},

    {"bgp", .type = CONFIG_OBJECT, .restarts = RESTART(NODE) | RESTART(BGP),
     .check = config_check_bgp},
    {"bgp.as", .type = CONFIG_INTEGER, .required = true, .min = 1, .max = UINT32_MAX - 1,
     .default_text = "BGP is disabled", .description = "this node's AS number"},
    {"bgp.hold_time_seconds", .type = CONFIG_INTEGER, .former = "hold_seconds", .min = 3,
     .max = UINT16_MAX, .preset = "90",
     .description = "hold time proposed to peers; the lower of both sides' values applies"},
    {"bgp.restart_time_seconds", .type = CONFIG_INTEGER, .former = "restart_seconds", .max = 4095,
     .preset = "120",
     .description = "graceful restart time: how long peers keep this node's routes after the "
                    "session closes; 0 disables graceful restart"},
    {"bgp.port", .type = CONFIG_INTEGER, .max = UINT16_MAX, .preset = "179",
     .description = "TCP port for incoming sessions; with 0 the node only connects out"},
    {"bgp.advertised_cidrs", .type = CONFIG_LIST, .former = "ranges", .max = 64,
     .default_text = "none",
     .description =
         "up to 64 additional CIDRs to advertise, such as those of cluster IPs and external IPs"},
    {"bgp.advertised_cidrs[]", .type = CONFIG_TEXT, .ok = config_announced_range_ok,
     .expected = "a CIDR without host bits, like 10.96.0.0/12"},
    {"bgp.peers", .type = CONFIG_LIST, KEEP(bgp_peers), .secret = ROLE_SOCKET_BGP_PEERS,
     .required = true, .min = 1, .max = ROUTE_FEED_PEERS, .check = config_check_routers},
    {"bgp.peers[]", .type = CONFIG_OBJECT},
    {"bgp.peers[].address", .type = CONFIG_IP, .required = true,
     .description = "IP address of the peer (up to 8 peers)"},
    {"bgp.peers[].port", .type = CONFIG_INTEGER, .min = 1, .max = UINT16_MAX,
     .default_text = "`179`", .description = "TCP port of the peer"},
    {"bgp.peers[].as", .type = CONFIG_INTEGER, .required = true, .min = 1, .max = UINT32_MAX - 1,
     .description = "AS number of the peer; the same as `bgp.as` means iBGP"},
    {"bgp.peers[].password", .type = CONFIG_TEXT, .max = SOCKETS_MD5_KEY, .default_text = "none",
     .description = "TCP MD5 password, up to 80 bytes"},
    {"bgp.peers[].gtsm_hops", .type = CONFIG_INTEGER, .min = 1, .max = 254,
     .default_text = "no limit",
     .description =
         "TTL security (GTSM): maximum hop count to the peer; 1 means directly connected"},
    {"bgp.peers[].passive", .type = CONFIG_BOOL, .default_text = "`false`",
     .description = "do not connect; wait for the peer to connect to `bgp.port`"},
    {"bgp.peers[].advertise_pod_cidr", .type = CONFIG_BOOL, .former = "pods",
     .default_text = "`true`", .description = "advertise the node's pod CIDRs to this peer"},
    {"bgp.peers[].import_pod_cidrs", .type = CONFIG_BOOL, .default_text = "`false`",
     .description = "install this peer's routes that lie within the cluster CIDR"},
    {"bgp.peers[].communities", .type = CONFIG_LIST, .max = 16, .default_text = "none",
     .description = "up to 16 BGP communities added to all routes"},
    {"bgp.peers[].communities[]", .type = CONFIG_TEXT, .ok = config_community_ok,
     .expected = "a community like \"64512:100\""},

    {"dns", .type = CONFIG_OBJECT, .restarts = RESTART(DNS), .cluster_wide = true},
    {"dns.cache_seconds", .type = CONFIG_INTEGER, .max = 86400, .preset = "30",
     .description = "maximum time to cache upstream responses; 0 disables the cache"},
    {"dns.forward", .type = CONFIG_LIST, .max = 64, .check = config_check_forward},
    {"dns.forward[]", .type = CONFIG_OBJECT},
    {"dns.forward[].domain", DOMAIN_TEXT, .required = true, .ok = config_forwarded_domain_ok,
     .expected = "a domain like corp.example, or \".\"",
     .description =
         "domain forwarded to its own DNS servers (up to 64 domains); `.` matches all other names"},
    {"dns.forward[].servers", .type = CONFIG_LIST, .required = true, .min = 1, .max = 4,
     .description = "up to 4 DNS servers, as `IP` or `IP:PORT`"},
    {"dns.forward[].servers[]", .type = CONFIG_TEXT, .ok = config_server_ok,
     .expected = "IP or IP:PORT"},
    {"dns.forward[].tls", .type = CONFIG_OBJECT},
    {"dns.forward[].tls.server_name", .type = CONFIG_TEXT, .former = "name", .required = true,
     .max = 253, .default_text = "no TLS",
     .description = "enables DNS over TLS; the name that the servers' certificates must have"},
    {"dns.forward[].tls.ca", .type = CONFIG_TEXT, .ok = config_certificates_ok,
     .expected = CERTIFICATES, .default_text = "public CAs",
     .description = "CA certificates to verify the servers with, instead of the public CAs"},
    {"dns.rewrites", .type = CONFIG_LIST, .max = 64},
    {"dns.rewrites[]", .type = CONFIG_OBJECT, .check = config_check_rewrite},
    {"dns.rewrites[].from", DOMAIN_TEXT, .required = true, .ok = config_name_pattern_ok,
     .expected = "a name like db.example or \"*.example\"",
     .description =
         "query name to rewrite, or `*.DOMAIN`; the first match of up to 64 rules applies"},
    {"dns.rewrites[].to", DOMAIN_TEXT, .required = true, .ok = config_name_pattern_ok,
     .expected = "a name like db.example or \"*.example\"",
     .description = "name to resolve instead; `*` is replaced by what it matched in `from`"},

    {"releases", .type = CONFIG_OBJECT},
    {"releases.keys", .type = CONFIG_LIST, .max = 8, .restarts = RESTART(NODE),
     .default_text = "none",
     .description = "public keys whose [releases](../operate/releases.md) this node installs, "
                    "besides the keys that are built into its image"},
    {"releases.keys[]", .type = CONFIG_TEXT, .ok = signature_key_ok,
     .expected = "a public key in PEM: Ed25519, ECDSA, or RSA of 2048 bits or more"},

    {"storage", .type = CONFIG_OBJECT},
    {"storage.encrypt", .type = CONFIG_BOOL, .restarts = RESTART(NODE), .preset = "false",
     .description = "[encrypt](../storage/encrypted-volumes.md) the local volumes that are created "
                    "on this node from now on"},
    EXISTING_DISK_ROWS,
    {"storage.data_disks", .type = CONFIG_MAP, .restarts = RESTART(NODE), .max = DATA_DISKS_MAX,
     .ok = config_name_ok, .expected = "up to 32 disks, each named by a DNS label like bulk",
     .default_text = "none",
     .description = "up to 32 [data disks](../storage/data-disks.md) for local volumes, by name"},
    {"storage.data_disks.*", .type = CONFIG_OBJECT, .check = config_check_data_disk},
    {"storage.data_disks.*.disk", .type = CONFIG_ANY, .all_text = true,
     .check = config_check_disk_selector,
     .description = "on the appliance, selects the disk as `install.disk` does. It is formatted if "
                    "it is blank"},
    {"storage.data_disks.*.wipe", .type = CONFIG_TEXT, .ok = config_wipe_code_ok,
     .expected = "the wipeCode from the NodeMachine's status.dataDisks, like 0123-4567-89ab-cdef",
     .default_text = "none",
     .description = "erase the disk that has this `wipeCode` in the NodeMachine's status, once"},
    {"storage.data_disks.*.import", .type = CONFIG_TEXT, .ok = data_disk_id_ok,
     .expected = "the id from the NodeMachine's status.dataDisks, a UUID", .default_text = "none",
     .description = "use the data disk with this `id`, from another node or from before a reset"},
    {"storage.data_disks.*.mirror", .type = CONFIG_ANY, .all_text = true,
     .check = config_check_disk_selector, .default_text = "none",
     .description = "selects a second disk, which [mirrors](../storage/mirrors.md) the first"},
    {"storage.data_disks.*.mirror_wipe", .type = CONFIG_TEXT, .ok = config_wipe_code_ok,
     .expected = "a member's wipeCode from the NodeMachine's status, like 0123-4567-89ab-cdef",
     .default_text = "none",
     .description = "erase the member that has this `wipeCode`, once, and copy the other to it"},
    {"storage.data_disks.*.use_half", .type = CONFIG_TEXT, .ok = config_wipe_code_ok,
     .expected = "a member's useCode from the NodeMachine's status, like 0123-4567-89ab-cdef",
     .default_text = "none",
     .description = "mount the half that has this `useCode`, once, although it may be out of date"},
    {"storage.data_disks.*.mount_point", .type = CONFIG_TEXT, .ok = config_mount_point_ok,
     .expected = "an absolute path like /mnt/bulk, without . or .. or a trailing /, of at most 200 "
                 "bytes",
     .description = "on a Linux host, where you have mounted the disk"},

    {"images", .type = CONFIG_OBJECT},
    {"images.share_layers", .type = CONFIG_BOOL, .restarts = RESTART(NODE), .preset = "true",
     .description = "in a multi-node cluster, keep compressed layers, serve them to other nodes, "
                    "and try other nodes before the registry"},
    {"images.pull_credentials_verification_policy", .type = CONFIG_TEXT, .restarts = RESTART(NODE),
     ONE_OF("NeverVerifyPreloadedImages", "NeverVerify", "AlwaysVerify"),
     .default_text = "`NeverVerifyPreloadedImages`",
     .description = "which images on the node need verified credentials: those that were pulled "
                    "for a pod, none (`NeverVerify`) or all (`AlwaysVerify`)"},
    {"images.verification_allowlist", .type = CONFIG_LIST, .restarts = RESTART(NODE),
     .default_text = "none",
     .description = "registries and repository prefixes that are exempt from that policy"},
    {"images.verification_allowlist[]", .type = CONFIG_TEXT, .ok = pull_prefix_ok,
     .expected = "prefixes of fully qualified image names, like docker.io/library (no scheme, "
                 ":443, tag or pattern)"},
    {"images.maximum_gc_age_seconds", .type = CONFIG_INTEGER, .restarts = RESTART(NODE), .min = 120,
     .max = INT32_MAX, .default_text = "none",
     .description = "remove an image that has been unused for this long, whatever the disk usage"},
    {"images.signatures", .type = CONFIG_MAP, .restarts = RESTART(RUNTIME), .ok = pull_prefix_ok,
     .default_text = "none",
     .expected = "a registry or repository prefix of fully qualified image names, like "
                 "docker.io/library (no scheme, :443, tag or pattern), or \"*\"",
     .description =
         "public keys by registry, repository prefix or `\"*\"`; an image must be signed by one of "
         "them. The longest match applies; an empty list requires no signature"},
    {"images.signatures.*", .type = CONFIG_LIST, .max = 8},
    {"images.signatures.*[]", .type = CONFIG_TEXT, .ok = signature_key_ok,
     .expected =
         "a public key in PEM, as in cosign.pub: ECDSA, Ed25519, or RSA of 2048 bits or more"},
    {"images.credential_providers", .type = CONFIG_MAP,
     .restarts = RESTART(NODE) | RESTART(RUNTIME), .sensitive = true, .max = 16,
     .default_text = "none", .description = "kubelet image credential provider plugins, by name"},
    {"images.credential_providers.*", .type = CONFIG_OBJECT},
    {"images.credential_providers.*.path", .type = CONFIG_TEXT, .required = true,
     .description = "path of the plugin executable on the node"},
    {"images.credential_providers.*.match_images", .type = CONFIG_LIST, .required = true, .min = 1,
     .description = "image patterns, as in the kubelet's `matchImages`: a host whose labels may "
                    "contain `*`, with an optional port and path"},
    {"images.credential_providers.*.match_images[]", .type = CONFIG_TEXT},
    {"images.credential_providers.*.args", .type = CONFIG_LIST, .max = 64, .default_text = "none",
     .description = "arguments for the plugin"},
    {"images.credential_providers.*.args[]", .type = CONFIG_TEXT},
    {"images.credential_providers.*.env", .type = CONFIG_MAP, .default_text = "only `PATH`",
     .description = "environment variables for the plugin. All Keelson processes can read them: "
                    "keep secrets in a file"},
    {"images.credential_providers.*.env.*", .type = CONFIG_TEXT},
    {"images.credential_providers.*.user", .type = CONFIG_INTEGER, .max = INT32_MAX - 1,
     .default_text = "65534",
     .description = "UID and GID of the plugin; it has no capabilities, even as UID 0"},
    {"images.credential_providers.*.default_cache_duration_seconds", .type = CONFIG_INTEGER,
     .former = "cache_seconds", .max = INT32_MAX, .default_text = "0",
     .description = "how long to cache a response that has no `cacheDuration`"},
    {"images.credential_providers.*.timeout_seconds", .type = CONFIG_INTEGER, .min = 1, .max = 600,
     .default_text = "60",
     .description = "time after which the plugin is killed and the pull continues without it"},

    {"api", .type = CONFIG_OBJECT, .check = config_check_api},
    {"api.frontends", .type = CONFIG_INTEGER,
     .restarts = RESTART(FRONT2) | RESTART(FRONT3) | RESTART(FRONT4), .former = "fronts",
     KEEP(fronts), .min = 1, .max = ROLE_FRONTS, .default_text = "one per two CPUs",
     .description =
         "number of API frontend processes, which accept connections and terminate TLS: 1 to 4"},
    CERT_SANS_ROWS,
    {"api.web_console", .type = CONFIG_BOOL, .restarts = RESTART_FRONTS | RESTART(CONTROL),
     KEEP(web_console), .default_text = "`true`",
     .description = "serve the web console at `/ui/`, and accept its login links and sessions"},
    {"api.streams_require_create", .type = CONFIG_BOOL, .restarts = RESTART(CONTROL),
     .default_text = "`true`",
     .description = "exec, attach and port-forward need the verb `create`. With `false`, a "
                    "read-only role can run commands in pods"},
    {"api.granular_claim_authorization", .type = CONFIG_BOOL, .restarts = RESTART(CONTROL),
     .default_text = "`true`",
     .description = "writing a ResourceClaim's status also needs `resourceclaims/driver` or "
                    "`resourceclaims/binding`. With `false`, a DRA driver can change allocations"},
    {"api.owner_change_requires_delete", .type = CONFIG_BOOL, .restarts = RESTART(CONTROL),
     .default_text = "`false`; `true` in a cluster that 0.3.0 or earlier created",
     .description = "changing an object's owners needs the permission to delete it"},
    {"api.default_toleration_seconds", .type = CONFIG_INTEGER, .restarts = RESTART(CONTROL),
     .cluster_wide = true, .max = INT32_MAX, .default_text = "300",
     .description = "how long new pods tolerate a node that is not ready or unreachable, unless "
                    "they have their own tolerations"},
    {"api.service_account", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL)},
    {"api.service_account.issuer", .type = CONFIG_TEXT, .max = 255,
     .check = config_check_issuer_url, .default_text = "`https://kubernetes.default.svc.DOMAIN`",
     .description = "the `iss` claim of new service account tokens"},
    {"api.service_account.jwks_uri", .type = CONFIG_TEXT, .ok = config_https_ok,
     .expected = "an https URL", .default_text = "`/openid/v1/jwks` at the node's address",
     .description = "URL of the key set in the discovery document"},
    {"api.service_account.audiences", .type = CONFIG_LIST, .min = 1, .max = 8,
     .default_text = "the issuer",
     .description = "up to 8 audiences that the API accepts, besides the default issuer"},
    {"api.service_account.audiences[]", .type = CONFIG_TEXT, .max = 255},
    {"api.authentication", .type = CONFIG_ANY, .restarts = RESTART(CONTROL),
     .check = config_check_authentication, .default_text = "none",
     .description = "an [AuthenticationConfiguration](../operate/authentication.md)"},
    AUTH_WEBHOOK_ROWS,
    {"api.pod_security", .type = CONFIG_ANY, .restarts = RESTART(CONTROL),
     .check = config_check_pod_security, .default_text = "`privileged`, without exemptions",
     .description = "[Pod Security defaults and exemptions](../security/pod-security.md): a "
                    "PodSecurityConfiguration, or an AdmissionConfiguration with one"},
    {"api.pod_security_minor_version", .type = CONFIG_INTEGER, .restarts = RESTART(CONTROL),
     .former = "pod_security_minor", .min = 1, .max = 999, .default_text = "latest",
     .expected = "a minor version of Kubernetes, like 28 for v1.28",
     .description =
         "Pod Security Standards version where neither a label nor `api.pod_security` sets one: "
         "28 means v1.28"},
    {"api.oidc", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL)},
    {"api.oidc.issuer_url", .type = CONFIG_TEXT, .former = "issuer", .required = true,
     .ok = config_https_ok, .expected = "an https URL", .default_text = "OIDC is disabled",
     .description = "HTTPS URL of the OpenID Connect issuer whose ID tokens are accepted"},
    {"api.oidc.client_id", .type = CONFIG_TEXT, .required = true,
     .description = "client ID that tokens must have as their audience"},
    {"api.oidc.ca", .type = CONFIG_TEXT, .ok = config_certificates_ok, .expected = CERTIFICATES,
     .default_text = "the public CAs and `outbound.ca`",
     .description = "CA certificates to verify the issuer with"},
    {"api.oidc.username_claim", .type = CONFIG_TEXT, .default_text = "`sub`",
     .description = "token claim to use as the user name"},
    {"api.oidc.username_prefix", .type = CONFIG_TEXT,
     .default_text = "`ISSUER#`; none for the `email` claim",
     .description = "prefix added to user names; `\"-\"` disables it"},
    {"api.oidc.groups_claim", .type = CONFIG_TEXT, .default_text = "no groups",
     .description = "token claim to use as the user's groups"},
    {"api.oidc.groups_prefix", .type = CONFIG_TEXT, .default_text = "`oidc:`",
     .description = "prefix added to group names"},
    {"api.oidc.console_login", .type = CONFIG_BOOL, .default_text = "`false`",
     .description =
         "offer a [login at the issuer](../operate/web-console.md#log-in-with-openid-connect) in "
         "the web console"},
    {"api.oidc.console_scope", .type = CONFIG_TEXT, .default_text = "`openid email profile`",
     .description = "scopes that this login requests, separated by spaces"},
    {"api.audit_policy", .type = CONFIG_ANY, .restarts = RESTART(CONTROL), .former = "audit",
     .check = config_check_audit, .default_text = "no audit log",
     .description = "an `audit.k8s.io/v1` Policy; `apiVersion` and `kind` are optional. See "
                    "[Audit log](../security/audit.md)"},
    AUDIT_ROWS,

    {"monitoring", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL), .cluster_wide = true},
    {"monitoring.history", .type = CONFIG_BOOL, .default_text = "`true`",
     .description = "record the usage and costs of nodes and namespaces for 31 days"},

    {"costs", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL), .cluster_wide = true},
    {"costs.cpu", .type = CONFIG_NUMBER, .max = 1000000000, .preset = "0.031611",
     .description = "price per CPU core and hour"},
    {"costs.memory", .type = CONFIG_NUMBER, .max = 1000000000, .preset = "0.004237",
     .description = "price per GiB of memory and hour"},
    {"costs.gpu", .type = CONFIG_NUMBER, .max = 1000000000, .preset = "0.95",
     .description = "price per GPU and hour"},
    {"costs.storage", .type = CONFIG_NUMBER, .max = 1000000000, .preset = "0.00005479452",
     .description = "price per GiB of persistent volume and hour"},
    {"costs.overhead", .type = CONFIG_NUMBER, .max = 1000000000, .preset = "0",
     .description = "other hourly costs of the cluster, shared among namespaces"},
    {"costs.shared_namespaces", .type = CONFIG_LIST, .max = 64, .default_text = "none",
     .description = "up to 64 namespaces whose costs are shared among the others"},
    {"costs.shared_namespaces[]", .type = CONFIG_TEXT, .ok = config_name_ok,
     .expected = "the name of a namespace"},

    {"store", .type = CONFIG_OBJECT},
    {"store.quota", .type = CONFIG_BYTES, .restarts = RESTART(CONTROL), KEEP(quota_bytes),
     .min = 8 << 20, .expected = "an amount of memory of at least 8Mi, like 512Mi or 2Gi",
     .default_text = "1/8 of the memory, 64Mi to 8Gi",
     .description = "memory quota for stored API objects, at least 8Mi. When it is reached, writes "
                    "that add or "
                    "grow objects are rejected"},
    {"store.election_timeout_ms", .type = CONFIG_INTEGER, .restarts = RESTART(CONTROL), .min = 500,
     .max = 5000, .expected = "milliseconds, from 500 to 5000", .default_text = "500",
     .description =
         "how long the leader may be silent before this member may start an election, "
         "from 500 to 5000. Raise it on all members if their network or hypervisor pauses"},
    {"store.peers", .type = CONFIG_LIST, .restarts = RESTART(CONTROL), .max = 16,
     .default_text = "only mDNS",
     .description = "up to 16 addresses (`HOST:2380`) at which to search for control plane nodes "
                    "that have moved. Host names are resolved again for each search"},
    {"store.peers[]", DOMAIN_TEXT, .ok = config_endpoint_ok, .expected = "HOST:PORT"},
    {"store.etcd_listen", .type = CONFIG_IP_PORT, .restarts = RESTART(CONTROL), KEEP(etcd_listen),
     .ok = config_loopback_ok,
     .expected = "a loopback address with a port, like 127.0.0.1:2379 (this etcd API has neither "
                 "TLS nor authentication)",
     .default_text = "off",
     .description = "loopback `ADDRESS:PORT` on which the built-in store serves the etcd v3 API"},
    {"store.etcd", .type = CONFIG_OBJECT, .fixed = true, KEEP(datastore),
     .secret = ROLE_SOCKET_DATASTORE, .check = config_check_etcd},
    {"store.etcd.endpoints", .type = CONFIG_LIST, .required = true, .min = 1,
     .max = DATASTORE_ENDPOINTS, .expected = "1 to 8 etcd endpoints",
     .default_text = "the built-in store",
     .description = "endpoints of an external etcd cluster to use as the store. Several "
                    "control plane nodes can share it if they have the same `ca`"},
    {"store.etcd.endpoints[]", .type = CONFIG_TEXT, .ok = config_etcd_endpoint_ok,
     .expected = "https://HOST:PORT (or http://)"},
    {"store.etcd.ca", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .description = "CA certificate to verify etcd with; required for https endpoints"},
    {"store.etcd.cert", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .default_text = "none", .description = "client certificate for etcd"},
    {"store.etcd.key", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .default_text = "none", .description = "private key of the client certificate"},
    {"store.etcd.prefix", .type = CONFIG_TEXT, .max = DATASTORE_PREFIX - 1,
     .ok = config_etcd_prefix_ok,
     .expected = "a key prefix like /keelson, at most 100 characters, without a trailing '/'",
     .default_text = "`/keelson`",
     .description = "prefix of all keys in etcd. Secrets are not encrypted at rest there"},
    {"store.etcd.compaction_interval_seconds", .type = CONFIG_INTEGER, .max = 86400,
     .default_text = "300",
     .description = "interval at which etcd's history is compacted, which affects all users of "
                    "that etcd; 0 disables compaction"},

    SCHEDULER_ROWS,

    NODE_FAILURE_ROWS,

    {"services", .type = CONFIG_OBJECT},
    {"services.health_port", .type = CONFIG_INTEGER, .restarts = RESTART(NODE), .max = UINT16_MAX,
     .preset = "10256", .description = "TCP port of `/healthz` and `/livez`; 0 closes it"},
    {"services.conntrack", .type = CONFIG_OBJECT, .restarts = RESTART(RUNTIME)},
    {"services.conntrack.tcp_established_timeout_seconds", .type = CONFIG_INTEGER, .max = 2000000,
     .default_text = "the host's, at least 86400",
     .description = "how long an idle TCP connection is tracked; 0 keeps the host's value"},
    {"services.conntrack.tcp_close_wait_timeout_seconds", .type = CONFIG_INTEGER, .max = 2000000,
     .default_text = "the host's, at least 3600",
     .description = "the same for a half-closed connection"},
    {"services.mode", .type = CONFIG_TEXT, ONE_OF("nftables", "ipvs"), .preset = "\"nftables\"",
     .restarts = RESTART(NODE),
     .description = "service proxy mode on this node: `nftables` or `ipvs`"},
    {"services.ipvs_scheduler", .type = CONFIG_TEXT, .former = "scheduler",
     ONE_OF("rr", "wrr", "lc", "wlc", "lblc", "lblcr", "sh", "dh", "sed", "nq", "mh"),
     .preset = "\"rr\"", .restarts = RESTART(NODE),
     .description = "IPVS scheduler: `rr`, `wrr`, `lc`, `wlc`, `lblc`, `lblcr`, `sh`, `dh`, `sed`, "
                    "`nq` or `mh`"},

    PODS_ROWS,

    MANIFESTS_ROWS,

    {0},
};

const char *config_key_former(const char *path)
{
    const struct config_key *k = config_keys;
    while (k->path && !cstr_eq(k->path, path))
        k++;
    return k->former;
}
