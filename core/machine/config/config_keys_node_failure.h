/* The rows of `node_failure:`, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_KEYS_NODE_FAILURE_H
#define CONFIG_CONFIG_KEYS_NODE_FAILURE_H

/* A node renews its Lease every 10 seconds, so no grace period may be that short. */
/* clang-format off */
#define NODE_FAILURE_ROWS                                                                          \
    {"node_failure", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL), .cluster_wide = true},   \
    {"node_failure.grace_period_seconds", .type = CONFIG_INTEGER, .min = 20, .max = 86400,         \
     .default_text = "50",                                                                         \
     .description = "time without a heartbeat after which a node is marked and tainted as "        \
                    "unreachable (upstream's `--node-monitor-grace-period`), at least 20"},        \
    {"node_failure.unresponsive_grace_period_seconds", .type = CONFIG_INTEGER, .min = 11,          \
     .max = 86400, .default_text = "12",                                                           \
     .description = "time without a heartbeat after which a node that does not respond to other "  \
                    "nodes is marked, at least 11"},                                               \
    {"node_failure.early_eviction", .type = CONFIG_BOOL,                                           \
     .default_text = "`true`; `false` in a cluster that 0.4.0 or earlier created",                 \
     .description = "evict the pods of such a node before their default tolerations end, if they " \
                    "can be replaced"},                                                            \
    {"node_failure.early_eviction_seconds", .type = CONFIG_INTEGER, .max = 86400,                  \
     .default_text = "25",                                                                         \
     .description = "how long other nodes must have reported the node before that"}
/* clang-format on */

#endif
