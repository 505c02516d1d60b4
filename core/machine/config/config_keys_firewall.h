/* The rows of `firewall:`, for the table of config_keys.c, whose macros they use. The supervisor
 * applies them, and `node` starts only afterwards, so a trial's checks run under the new rules. */
#ifndef CONFIG_CONFIG_KEYS_FIREWALL_H
#define CONFIG_CONFIG_KEYS_FIREWALL_H

#define FIREWALL_LIST .type = CONFIG_LIST, .max = 64
#define FIREWALL_CIDR                                     \
    .type = CONFIG_TEXT, .ok = config_announced_range_ok, \
    .expected = "a CIDR without host bits, like 192.0.2.0/24, or 192.0.2.7/32 for one address"

#define FIREWALL_ROWS                                                                           \
    {"firewall", .type = CONFIG_OBJECT, .restarts = RESTART(NODE)},                             \
        {"firewall.nodes", FIREWALL_LIST, .required = true, .min = 1,                           \
         .description = "up to 64 CIDRs of the nodes, which may reach all of Keelson's ports"}, \
        {"firewall.nodes[]", FIREWALL_CIDR},                                                    \
        {"firewall.api", FIREWALL_LIST, .default_text = "none",                                 \
         .description = "up to 64 more CIDRs that may reach the API and the web console"},      \
        {"firewall.api[]", FIREWALL_CIDR},                                                      \
        {"firewall.monitoring", FIREWALL_LIST, .default_text = "none",                          \
         .description =                                                                         \
             "up to 64 more CIDRs that may reach the kubelet, health checks and metrics"},      \
        {"firewall.monitoring[]", FIREWALL_CIDR},                                               \
        {"firewall.rescue", FIREWALL_LIST, .default_text = "all addresses",                     \
         .description = "up to 64 more CIDRs that may reach the rescue port"},                  \
    {                                                                                           \
        "firewall.rescue[]", FIREWALL_CIDR                                                      \
    }

#endif
