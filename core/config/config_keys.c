/* See config_keys.h. After a change here, tests/golden/manual_test.py --write renews the manual's
 * tables. */
#include "config/config_keys.h"

#include "config/config_check.h"
#include "etcd_store/datastore.h"
#include "pull/pull.h"
#include "store/backup/backup.h"

#define KEEP(member) \
    .offset = offsetof(struct config, member), .size = sizeof(((struct config *)0)->member)
#define SIGNALS      "memory.available, nodefs.available, nodefs.inodesFree or pid.available"
#define CERTIFICATES "certificates that can be read (PEM, whole and unchanged)"

const struct config_key config_keys[] = {
    {"", .type = CONFIG_OBJECT, .check = config_check_whole},
    {"name", .type = CONFIG_TEXT, KEEP(name), .ok = config_name_ok,
     .expected = "a name of lower-case letters, digits and '-', at most 63",
     .otherwise = "`keelson`; on a host its host name",
     .meaning = "the node's name: lower-case letters, digits and `-`, at most 63"},
    {"endpoint", .type = CONFIG_TEXT, KEEP(endpoint), .ok = config_endpoint_ok,
     .expected = "HOST:PORT", .otherwise = "the virtual address, else the machine's own",
     .meaning = "`HOST:PORT` where clients outside reach the API; certificates and "
                "`admin.kubeconfig` have it"},
    {"ca", .type = CONFIG_OBJECT, KEEP(ca_pem), .secret = ROLE_SOCKET_CA, .check = config_take_ca},
    {"ca.cert", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .otherwise = "made at the first start",
     .meaning = "the cluster's CA certificate (PEM). Taken at the first start and kept: changing "
                "it later changes nothing"},
    {"ca.key", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .otherwise = "made at the first start", .meaning = "its key: P-256, not encrypted"},

    {"join", .type = CONFIG_OBJECT, .check = config_take_join},
    {"join.endpoints", .type = CONFIG_LIST, .otherwise = "looked for on the LAN by multicast DNS",
     .meaning = "up to 8 API servers of the cluster, tried in this order"},
    {"join.endpoints[]", .type = CONFIG_TEXT, .ok = config_endpoint_ok, .expected = "HOST:PORT"},
    {"join.token", .type = CONFIG_ANY, KEEP(join_token), .secret = ROLE_SOCKET_TOKEN,
     .meaning = "a bootstrap token, needed until the node has joined"},
    {"join.ca_hash", .type = CONFIG_ANY,
     .otherwise = "none: the token's signature proves the cluster",
     .meaning = "hash of the CA's public key, as kubeadm prints it"},
    {"join.role", .type = CONFIG_ANY, .otherwise = "`worker`",
     .meaning = "`worker` or `control-plane`"},

    {"backup", .type = CONFIG_OBJECT},
    {"backup.passphrase", .type = CONFIG_TEXT, KEEP(passphrase), .secret = ROLE_SOCKET_PASSPHRASE,
     .least = BACKUP_PASSPHRASE_LEAST, .expected = "a passphrase of 12 to 255 bytes",
     .otherwise = "backups hold no keys",
     .meaning = "12 to 255 bytes that seal the cluster's keys in each backup"},
    {"restore", .type = CONFIG_TEXT, KEEP(restore), .expected = "the path of a file",
     .meaning = "a backup that a machine without a store begins with: a path on a host, a file "
                "beside `keelson.yaml` on the appliance. Passed over once there is a store"},

    {"network", .type = CONFIG_OBJECT, .check = config_take_network},
    {"network.interface", .type = CONFIG_TEXT, KEEP(network.interface), .ok = config_interface_ok,
     .expected = "the name of a network interface, at most 15 characters",
     .otherwise = "the first wired card", .meaning = "the card that has the addresses"},
    {"network.addresses", .type = CONFIG_LIST, .most = CONFIG_ADDRS, .otherwise = "DHCP",
     .meaning = "up to 4 addresses with prefix length"},
    {"network.addresses[]", .type = CONFIG_ANY, .check = config_take_address},
    {"network.gateway", .type = CONFIG_IP, KEEP(network.gateway), .otherwise = "DHCP's",
     .meaning = "the default route"},
    {"network.dns", .type = CONFIG_LIST, .most = MACHINE_MAX_RESOLVERS, .otherwise = "DHCP's",
     .meaning = "up to 4 name servers, for names outside the cluster"},
    {"network.dns[]", .type = CONFIG_IP},
    {"network.ntp", .type = CONFIG_LIST, .most = CONFIG_SERVERS, .otherwise = "DHCP's",
     .meaning = "up to 4 time servers. Without any, the clock is the machine's own"},
    {"network.ntp[]", .type = CONFIG_IP},
    {"network.search", .type = CONFIG_LIST, .otherwise = "DHCP's",
     .meaning = "domains that short names are tried in"},
    {"network.search[]", .type = CONFIG_TEXT, .check = config_take_domain},
    {"network.mdns", .type = CONFIG_BOOL, .otherwise = "`true`",
     .meaning = "a control-plane node announces its API on the LAN, so that others can join with a "
                "token alone"},
    {"network.virtual_address", .type = CONFIG_IP, KEEP(network.virtual_addr), .otherwise = "none",
     .meaning = "an address in the same network that the leading control-plane node has beside its "
                "own. The same on each of them"},

    {"registries", .type = CONFIG_LIST, KEEP(registries), .secret = ROLE_SOCKET_REGISTRIES,
     .most = PULL_REGISTRIES},
    {"registries[]", .type = CONFIG_OBJECT},
    {"registries[].host", .type = CONFIG_TEXT, .required = true, .ok = config_registry_ok,
     .expected =
         "a host as image names begin, like registry.example:5000 (no scheme, no path), or \"*\"",
     .meaning = "the registry as image names begin, or `\"*\"` for every registry"},
    {"registries[].mirrors", .type = CONFIG_LIST, .most = PULL_ENDPOINTS, .otherwise = "none",
     .meaning = "up to 8 that are asked first, in this order"},
    {"registries[].mirrors[]", .type = CONFIG_TEXT, .ok = config_mirror_ok,
     .expected = "mirrors like mirror.example:5000 or http://10.0.2.2:5000"},
    {"registries[].username", .type = CONFIG_TEXT, .otherwise = "none",
     .meaning = "for this host alone: a mirror has an entry with its own. Pull secrets of a pod "
                "come first"},
    {"registries[].password", .type = CONFIG_TEXT, .otherwise = "none",
     .meaning = "the password for that user name"},
    {"registries[].ca", .type = CONFIG_TEXT, .ok = config_certificates_ok, .expected = CERTIFICATES,
     .otherwise = "public authorities",
     .meaning = "certificates that are trusted for it, its mirrors and its token server, beside "
                "the public ones"},
    {"registries[].plain_http", .type = CONFIG_BOOL, .otherwise = "`false`",
     .meaning = "HTTP in place of HTTPS, also for mirrors without a scheme"},
    {"registries[].skip_verify", .type = CONFIG_BOOL, .otherwise = "`false`",
     .meaning = "HTTPS with whatever certificate"},

    {"api", .type = CONFIG_OBJECT},
    {"api.fronts", .type = CONFIG_INTEGER, KEEP(fronts), .least = 1, .most = ROLE_FRONTS,
     .otherwise = "one for each two processors",
     .meaning = "processes that take connections, 1 to 4"},
    {"api.oidc", .type = CONFIG_OBJECT},
    {"api.oidc.issuer", .type = CONFIG_TEXT, .required = true, .ok = config_https_ok,
     .expected = "an https URL", .otherwise = "no OIDC",
     .meaning = "https URL of an OpenID Connect issuer whose ID tokens are accepted"},
    {"api.oidc.client_id", .type = CONFIG_TEXT, .required = true,
     .meaning = "the audience that its tokens must have"},
    {"api.oidc.ca", .type = CONFIG_TEXT, .ok = config_certificates_ok, .expected = CERTIFICATES,
     .required = true, .meaning = "certificates that its keys are fetched with"},
    {"api.oidc.username_claim", .type = CONFIG_TEXT, .otherwise = "`sub`",
     .meaning = "the claim that names the user"},
    {"api.oidc.username_prefix", .type = CONFIG_TEXT, .otherwise = "`ISSUER#`; with `email` none",
     .meaning = "put before user names; `\"-\"` is none"},
    {"api.oidc.groups_claim", .type = CONFIG_TEXT, .otherwise = "tokens give no groups",
     .meaning = "the claim that lists the user's groups"},
    {"api.oidc.groups_prefix", .type = CONFIG_TEXT, .otherwise = "`oidc:`",
     .meaning = "put before groups"},
    {"api.audit", .type = CONFIG_ANY, .check = config_check_audit, .otherwise = "no log",
     .meaning = "a Policy of `audit.k8s.io/v1` without its kind. The log is read with `kubectl get "
                "--raw /logs/audit.log`"},

    {"costs", .type = CONFIG_OBJECT},
    {"costs.cpu", .type = CONFIG_NUMBER, .most = 1000000000, .preset = "0.031611",
     .meaning = "the price of a core for an hour"},
    {"costs.memory", .type = CONFIG_NUMBER, .most = 1000000000, .preset = "0.004237",
     .meaning = "the price of a GiB of memory for an hour"},
    {"costs.gpu", .type = CONFIG_NUMBER, .most = 1000000000, .preset = "0.95",
     .meaning = "the price of a GPU for an hour"},
    {"costs.storage", .type = CONFIG_NUMBER, .most = 1000000000, .preset = "0.00005479452",
     .meaning = "the price of a GiB of a volume for an hour"},
    {"costs.overhead", .type = CONFIG_NUMBER, .most = 1000000000, .preset = "0",
     .meaning = "what else the cluster costs an hour; it is shared"},
    {"costs.shared_namespaces", .type = CONFIG_LIST, .most = 64, .otherwise = "none",
     .meaning = "up to 64 namespaces whose costs the others share"},
    {"costs.shared_namespaces[]", .type = CONFIG_TEXT, .ok = config_name_ok,
     .expected = "the name of a namespace"},

    {"store", .type = CONFIG_OBJECT},
    {"store.quota", .type = CONFIG_BYTES, KEEP(quota_bytes), .least = 8 << 20,
     .expected = "an amount of memory of at least 8Mi, like 512Mi or 2Gi",
     .otherwise = "an eighth of the memory, 64Mi to 8Gi",
     .meaning = "memory for what the cluster's objects take. At the quota, writes that add or grow "
                "objects are refused"},
    {"store.etcd_listen", .type = CONFIG_IP_PORT, KEEP(etcd_listen), .ok = config_loopback_ok,
     .expected = "an address of the machine itself with a port, like 127.0.0.1:2379 (etcd's API "
                 "here has neither TLS nor authentication)",
     .otherwise = "off", .meaning = "a loopback address where the store answers etcd's v3 API"},
    {"store.etcd", .type = CONFIG_OBJECT, KEEP(datastore), .secret = ROLE_SOCKET_DATASTORE,
     .check = config_check_etcd},
    {"store.etcd.endpoints", .type = CONFIG_LIST, .required = true, .least = 1,
     .most = DATASTORE_ENDPOINTS, .expected = "1 to 8 endpoints, where etcd's members are",
     .otherwise = "the machine's own store",
     .meaning = "members of an etcd cluster that keeps the state instead. Several control planes "
                "may share it, with the same `ca:`"},
    {"store.etcd.endpoints[]", .type = CONFIG_TEXT, .ok = config_etcd_endpoint_ok,
     .expected = "https://HOST:PORT (or http://)"},
    {"store.etcd.ca", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .meaning = "the CA of their certificates; needed with https"},
    {"store.etcd.cert", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .otherwise = "none", .meaning = "the client certificate, where etcd asks for one"},
    {"store.etcd.key", .type = CONFIG_TEXT, .ok = config_pem_ok, .expected = "PEM text",
     .otherwise = "none", .meaning = "the key of that certificate"},
    {"store.etcd.prefix", .type = CONFIG_TEXT, .most = DATASTORE_PREFIX - 1,
     .ok = config_etcd_prefix_ok,
     .expected = "a key like /keelson, at most 100 characters, without a '/' at its end",
     .otherwise = "`/keelson`",
     .meaning = "what its keys begin with. Secrets lie there as they are, not sealed"},

    {"pods", .type = CONFIG_OBJECT},
    {"pods.ipv6_range", .type = CONFIG_TEXT, .ok = config_ipv6_range_ok, .otherwise = "none",
     .expected = "an IPv6 range from /48 to /63, like fd00:244::/56",
     .meaning =
         "each new Node gets a /64 of it as the second of its `podCIDRs`, for network plugins on "
         "other kubelets; pods on Keelson's nodes stay IPv4. The same on each control plane"},
    {"pods.processes", .type = CONFIG_INTEGER, .most = 1 << 22, .preset = "4096",
     .expected = "a number of processes up to 4194304, like 8192, or 0 for no bound",
     .meaning = "most processes of one pod on this machine; 0 is no bound"},
    {"pods.eviction", .type = CONFIG_OBJECT},
    {"pods.eviction.hard", .type = CONFIG_MAP, .ok = config_signal_ok, .expected = SIGNALS,
     .otherwise = "memory 100Mi; disk 10%, at most 2Gi; inodes 5%",
     .meaning = "by signal, the amount or percentage below which pods are evicted at once; 0 turns "
                "one off"},
    {"pods.eviction.hard.*", .type = CONFIG_ANY, .check = config_check_threshold},
    {"pods.eviction.soft", .type = CONFIG_MAP, .ok = config_signal_ok, .expected = SIGNALS,
     .otherwise = "none",
     .meaning = "the same for a shortage that has lasted; pods get up to 30 seconds to end"},
    {"pods.eviction.soft.*", .type = CONFIG_ANY, .check = config_check_threshold},
    {"pods.eviction.soft_grace_seconds", .type = CONFIG_INTEGER, .most = 86400, .otherwise = "`90`",
     .meaning = "how long it must have lasted"},
    {"pods.eviction.transition_seconds", .type = CONFIG_INTEGER, .most = 86400,
     .otherwise = "`300`", .meaning = "how long the node's condition outlasts the shortage"},
    {"pods.image_gc", .type = CONFIG_OBJECT, .check = config_check_image_gc},
    {"pods.image_gc.high_percent", .type = CONFIG_INTEGER, .required = true, .most = 100,
     .otherwise = "`85`",
     .meaning = "unused images are removed when the disk is fuller than this; at 100 only under "
                "disk pressure"},
    {"pods.image_gc.low_percent", .type = CONFIG_INTEGER, .required = true, .most = 100,
     .otherwise = "`80`", .meaning = "until it is this full. Give both or neither"},

    {0},
};
