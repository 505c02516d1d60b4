/* `manifests:`, and its rows for the table of config_keys.c, whose macros they use. Roles see only
 * the names. core/controlplane/manifests applies them. */
#ifndef CONFIG_CONFIG_MANIFESTS_H
#define CONFIG_CONFIG_MANIFESTS_H

#include "machine/config/config_keys.h"

/* Parses the contents of the list v->json into an array of {name, hash, objects} in the arena.
 * Returns what a check does. */
const char *config_manifests_parse(struct config_value *v, struct arena *a,
                                   struct json **ret_manifests);
/* A check whose value is a whole file or layer. It is too slow for each merge of layers. */
const char *config_check_manifest_contents(struct config_value *v);
const char *config_check_manifest_names(struct config_value *v);

#define MANIFESTS_ROWS                                                                          \
    {"manifests",                                                                               \
     .type = CONFIG_LIST,                                                                       \
     .restarts = RESTART(CONTROL),                                                              \
     .max = 32,                                                                                 \
     .check = config_check_manifest_names,                                                      \
     .default_text = "none",                                                                    \
     .description = "up to 32 [manifests](../operate/configuration.md#apply-manifests) that a " \
                    "control plane node applies once"},                                         \
        {"manifests[]", .type = CONFIG_OBJECT},                                                 \
        {"manifests[].name",                                                                    \
         .type = CONFIG_TEXT,                                                                   \
         .required = true,                                                                      \
         .ok = config_name_ok,                                                                  \
         .expected = "a name of lower-case letters, digits and '-'",                            \
         .description = "a DNS label"},                                                         \
        {"manifests[].content",                                                                 \
         .type = CONFIG_TEXT,                                                                   \
         .required = true,                                                                      \
         .sensitive = true,                                                                     \
         .withheld = true,                                                                      \
         .expected = "YAML documents as one string: start it with `content: |`",                \
         .description = "Kubernetes objects, as YAML documents in one string"}

#endif
