/* The rows of `network:`, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_KEYS_NETWORK_H
#define CONFIG_CONFIG_KEYS_NETWORK_H

#define INTERFACE "network.interfaces[]."
#define MTU       .type = CONFIG_INTEGER, .min = 576, .max = UINT16_MAX
#define LINK                                   \
    .type = CONFIG_TEXT, .ok = config_link_ok, \
    .expected = "the name of a network interface, at most 15 characters, or a MAC address"
#define ROUTES(parent, ...)                                                             \
    {parent "routes",                                                                   \
     .type = CONFIG_LIST,                                                               \
     .max = HOST_MAX_ROUTES,                                                            \
     .default_text = "none",                                                            \
     .description = "up to 16 static routes, each with `to` (a CIDR or `default`) and " \
                    "optionally `via` and `metric`",                                    \
     __VA_ARGS__},                                                                      \
        {parent "routes[]", .type = CONFIG_OBJECT, .check = config_check_route},        \
        {parent "routes[].to", .type = CONFIG_TEXT, .required = true},                  \
        {parent "routes[].via", .type = CONFIG_IP},                                     \
    {                                                                                   \
        parent "routes[].metric", .type = CONFIG_INTEGER, .min = 1, .max = INT32_MAX    \
    }
#define ADDRESSING .restarts = RESTART(LEASE), .addressing = true

#define NETWORK_ROWS                                                                               \
    {"network", .type = CONFIG_OBJECT, .check = config_take_network},                              \
        {"network.interface", LINK, ADDRESSING, .default_text = "the wired NICs that have a link", \
         .description = "NIC to configure, by name or MAC address"},                               \
        {"network.addresses",                                                                      \
         .type = CONFIG_LIST,                                                                      \
         ADDRESSING,                                                                               \
         .max = HOST_MAX_ADDRESSES,                                                                \
         .default_text = "DHCP",                                                                   \
         .description = "up to 4 static IP addresses in CIDR notation"},                           \
        {"network.addresses[]", .type = CONFIG_ANY, .check = config_check_address},                \
        {"network.gateway", .type = CONFIG_IP, ADDRESSING, .default_text = "from DHCP",            \
         .description = "default gateway"},                                                        \
        {"network.gateway6", .type = CONFIG_IP, ADDRESSING,                                        \
         .default_text = "with dual stack, from router advertisements",                            \
         .description = "IPv6 default gateway, when `addresses` has both IP families"},            \
        {"network.mtu", MTU, ADDRESSING, .default_text = "from DHCP, or the NIC's",                \
         .description = "MTU in bytes"},                                                           \
        ROUTES("network.", ADDRESSING),                                                            \
        {"network.interfaces",                                                                     \
         .type = CONFIG_LIST,                                                                      \
         ADDRESSING,                                                                               \
         .max = HOST_MAX_INTERFACES,                                                               \
         .default_text = "none",                                                                   \
         .description =                                                                            \
             "up to 8 NICs, bonds and VLANs, in place of the six keys above. The first one "       \
             "with an address provides the node IP"},                                              \
        {"network.interfaces[]", .type = CONFIG_OBJECT, .check = config_check_interface},          \
        {INTERFACE "interface", LINK, .required = true,                                            \
         .description = "a NIC's name or MAC address, or the name of the bond or VLAN to create"}, \
        {INTERFACE "dhcp", .type = CONFIG_BOOL, .default_text = "`false`",                         \
         .description = "use DHCPv4"},                                                             \
        {INTERFACE "addresses", .type = CONFIG_LIST, .max = HOST_MAX_ADDRESSES,                    \
         .default_text = "none", .description = "up to 4 static IP addresses in CIDR notation"},   \
        {INTERFACE "addresses[]", .type = CONFIG_ANY, .check = config_check_address},              \
        {INTERFACE "gateway", .type = CONFIG_IP, .default_text = "from DHCP",                      \
         .description = "default gateway"},                                                        \
        {INTERFACE "gateway6", .type = CONFIG_IP,                                                  \
         .default_text = "with dual stack, from router advertisements",                            \
         .description = "IPv6 default gateway"},                                                   \
        {INTERFACE "mtu", MTU, .default_text = "from DHCP, or the NIC's",                          \
         .description = "MTU in bytes"},                                                           \
        ROUTES(INTERFACE),                                                                         \
        {INTERFACE "vlan", .type = CONFIG_OBJECT, .default_text = "none",                          \
         .description = "creates an 802.1Q VLAN with this `id` on `link`, a name or MAC address"}, \
        {INTERFACE "vlan.id", .type = CONFIG_INTEGER, .required = true, .min = 1, .max = 4094},    \
        {INTERFACE "vlan.link", LINK, .required = true},                                           \
        {INTERFACE "bond", .type = CONFIG_OBJECT},                                                 \
        {INTERFACE "bond.interfaces",                                                              \
         .type = CONFIG_LIST,                                                                      \
         .required = true,                                                                         \
         .min = 1,                                                                                 \
         .max = HOST_MAX_MEMBERS,                                                                  \
         .description = "creates a bond of up to 8 NICs, given by name or MAC address"},           \
        {INTERFACE "bond.interfaces[]", LINK},                                                     \
        {INTERFACE "bond.mode", .type = CONFIG_TEXT, ONE_OF(HOST_BOND_MODES),                      \
         .default_text = "`active-backup`",                                                        \
         .description =                                                                            \
             "`active-backup`, `802.3ad` (LACP), `balance-rr`, `balance-xor`, `broadcast`, "       \
             "`balance-tlb` or `balance-alb`"},                                                    \
        {INTERFACE "bond.xmit_hash_policy", .type = CONFIG_TEXT, ONE_OF(HOST_BOND_HASH_POLICIES),  \
         .default_text = "`layer2`",                                                               \
         .description = "`layer2`, `layer2+3`, `layer3+4`, `encap2+3` or `encap3+4`"},             \
        {INTERFACE "bond.lacp_rate", .type = CONFIG_TEXT, ONE_OF(HOST_BOND_LACP_RATES),            \
         .default_text = "`slow`", .description = "`slow` or `fast`"},                             \
        {INTERFACE "bond.miimon",                                                                  \
         .type = CONFIG_INTEGER,                                                                   \
         .min = 1,                                                                                 \
         .max = 10000,                                                                             \
         .default_text = "`100`",                                                                  \
         .description = "link monitoring interval in milliseconds"},                               \
        {"network.node_ip",                                                                        \
         .type = CONFIG_TEXT,                                                                      \
         .restarts = RESTART(LEASE) | RESTART(NODE),                                               \
         KEEP(node_ip),                                                                            \
         .ok = node_ip_ok,                                                                         \
         .expected =                                                                               \
             "an IPv4 address or CIDR, or one of each IP family with a comma between them",        \
         .default_text =                                                                           \
             "on the first interface that is listed, else on that of the default route",           \
         .description = "the [node IP](../networking/host-network.md#choose-the-node-ip), by "     \
                        "address or CIDR; also on a Linux host"},                                  \
        {"network.dns",                                                                            \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(LEASE),                                                               \
         .max = MACHINE_MAX_RESOLVERS,                                                             \
         .default_text = "from DHCP",                                                              \
         .description = "up to 4 upstream DNS servers"},                                           \
        {"network.dns[]", .type = CONFIG_IP},                                                      \
        {"network.ntp",                                                                            \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(LEASE),                                                               \
         .max = NTP_MAX_SERVERS,                                                                   \
         .default_text = "from DHCP, or else `" HOST_DEFAULT_NTP_SERVER "`",                       \
         .description =                                                                            \
             "up to 4 NTP servers, by name or address. `[]` disables the default server"},         \
        {"network.ntp[]", DOMAIN_TEXT, .max = NTP_SERVER_NAME - 1, .ok = config_ntp_server_ok,     \
         .expected = "an IP address or a host name"},                                              \
        {"network.search", .type = CONFIG_LIST, .restarts = RESTART(LEASE),                        \
         .default_text = "from DHCP", .description = "DNS search domains"},                        \
        {"network.search[]", DOMAIN_TEXT, .check = config_check_domain},                           \
        {"network.reverse_tunnel",                                                                 \
         .type = CONFIG_BOOL,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .former = "way_back",                                                                     \
         .default_text = "enabled when NAT is detected",                                           \
         .description = "keep a reverse tunnel open from this worker, for API servers that "       \
                        "cannot connect to it"},                                                   \
        {"network.loopback_api_port",                                                              \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE),                                                                \
         .max = UINT16_MAX,                                                                        \
         .preset = "7445",                                                                         \
         .description = "TCP port of 127.0.0.1 that leads to an API server; 0 closes it"},         \
        {"network.mdns", .type = CONFIG_BOOL, .restarts = RESTART(MDNS), .default_text = "`true`", \
         .description =                                                                            \
             "announce a control plane node's API on the LAN by mDNS, so that nodes can "          \
             "join with only a token, and find it when its address has changed"},                  \
        {"network.tunnel",                                                                         \
         .type = CONFIG_TEXT,                                                                      \
         .restarts = RESTART(NODE) | RESTART(TUNNEL),                                              \
         ONE_OF("auto", "vxlan", "ipip", "gre", "udp", "wireguard", "none"),                       \
         .default_text = "`auto`",                                                                 \
         .description =                                                                            \
             "encapsulation of pod traffic between nodes: `auto`, `vxlan`, `ipip`, `gre`, `udp`, " \
             "`wireguard`, or `none` if something else installs the routes"},                      \
        {"network.tunnel_port",                                                                    \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE) | RESTART(TUNNEL),                                              \
         .cluster_wide = true,                                                                     \
         .min = 1,                                                                                 \
         .max = UINT16_MAX,                                                                        \
         .preset = "8285",                                                                         \
         .description = "UDP port of the `udp` tunnel. Must be the same on all nodes"},            \
        {"network.cni", .type = CONFIG_BOOL, .fixed = true, .default_text = "`false`",             \
         .description = "use CNI plugins for pod interfaces and IP addresses"},                    \
        {"network.cni_host_paths", .type = CONFIG_LIST, .restarts = RESTART(RUNTIME), .max = 64,   \
         .check = config_check_cni_paths},                                                         \
        {"network.cni_host_paths[]", .type = CONFIG_OBJECT},                                       \
        {"network.cni_host_paths[].path",                                                          \
         .type = CONFIG_TEXT,                                                                      \
         .required = true,                                                                         \
         .max = 1024,                                                                              \
         .ok = config_cni_path_ok,                                                                 \
         .expected =                                                                               \
             "an absolute path below /, without `.`, `..` or a final slash, like /var/lib/calico", \
         .description =                                                                            \
             "file or directory of the host that CNI plugins see at the same path (up to 64)"},    \
        {"network.cni_host_paths[].writable", .type = CONFIG_BOOL, .default_text = "`false`",      \
         .description = "let the plugins change it"},                                              \
        {"network.encrypt", .type = CONFIG_BOOL, .restarts = RESTART(NODE) | RESTART(TUNNEL),      \
         .default_text = "`false`",                                                                \
         .description =                                                                            \
             "require WireGuard for pod traffic between nodes; unencrypted traffic is dropped"},   \
        {"network.virtual_ip",                                                                     \
         .type = CONFIG_IP,                                                                        \
         .restarts = RESTART(KEYS) | RESTART(CONTROL) | RESTART_FRONTS | RESTART(VIP),             \
         .cluster_wide = true,                                                                     \
         .former = "virtual_address",                                                              \
         KEEP(network.virtual_addr),                                                               \
         .default_text = "none",                                                                   \
         .description =                                                                            \
             "virtual IP for the API, held by the leading control plane node. Must be in "         \
             "the nodes' subnet and the same on all of them"}

#endif
