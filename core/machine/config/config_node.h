/* The rows of `node:` and of the API's names, for the table of config_keys.c, whose macros they
 * use. */
#ifndef CONFIG_CONFIG_NODE_H
#define CONFIG_CONFIG_NODE_H

#include "machine/config/config_keys.h"

const char *config_check_label(struct config_value *v);
bool config_taint_ok(struct str text);
const char *config_check_taints(struct config_value *v);
bool config_san_ok(struct str text);

#define NODE_ROWS                                                                                  \
    {"node", .type = CONFIG_OBJECT, .restarts = RESTART(NODE)},                                    \
        {"node.labels",                                                                            \
         .type = CONFIG_MAP,                                                                       \
         .max = 64,                                                                                \
         .default_text = "none",                                                                   \
         .expected = "a mapping of up to 64 labels, like {disk: ssd}",                             \
         .description = "up to 64 labels of the Node"},                                            \
        {"node.labels.*", .type = CONFIG_ANY, .all_text = true, .check = config_check_label},      \
        {"node.power_loss", .type = CONFIG_TEXT, ONE_OF("problem", "note"),                        \
         .default_text = "`problem`",                                                              \
         .description = "`problem` or `note`: how health reports an appliance that was switched "  \
                        "off without a shutdown"},                                                 \
        {"node.taints",                                                                            \
         .type = CONFIG_LIST,                                                                      \
         .max = 32,                                                                                \
         .check = config_check_taints,                                                             \
         .default_text = "none",                                                                   \
         .description = "up to 32 taints with which the Node registers, as `KEY[=VALUE]:EFFECT`"}, \
        {"node.taints[]", .type = CONFIG_TEXT, .ok = config_taint_ok,                              \
         .expected = "KEY=VALUE:EFFECT or KEY:EFFECT, with the effect NoSchedule, "                \
                     "PreferNoSchedule or NoExecute"}

#define CERT_SANS_ROWS                                                                     \
    {"api.cert_sans",                                                                      \
     .type = CONFIG_LIST,                                                                  \
     .restarts = RESTART(KEYS) | RESTART(CONTROL) | RESTART_FRONTS,                        \
     .cluster_wide = true,                                                                 \
     .max = 32,                                                                            \
     .default_text = "none",                                                               \
     .description = "up to 32 more DNS names and IP addresses for the API's certificate; " \
                    "list the same on all control plane nodes. A worker that matches one " \
                    "gets no serving certificate"},                                        \
        {"api.cert_sans[]", DOMAIN_TEXT, .ok = config_san_ok,                              \
         .expected = "an IP address or a DNS name, without a scheme or port"}

#endif
