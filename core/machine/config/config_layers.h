/*
 * A node's configuration in layers: keelson.yaml, then NodeConfigurations, then flags.
 *
 * Each layer is a valid keelson.yaml by itself, and replaces whole leaves. A leaf is any key that
 * is not a plain object: a scalar, a list, a map, or an object with required members, such as bgp.
 */
#ifndef CONFIG_CONFIG_LAYERS_H
#define CONFIG_CONFIG_LAYERS_H

#include "machine/config/config_keys.h"

/* A leaf's row, with the columns that it inherits from enclosing objects. */
struct config_leaf {
    const struct config_key *key;
    uint32_t restarts;
    bool fixed, cluster_wide, addressing;
    bool hidden; /* secret or sensitive */
};

enum { CONFIG_LEAVES_MAX = 200 };
struct config_leaves {
    struct config_leaf at[CONFIG_LEAVES_MAX];
    size_t count;
};
void config_leaves_init(struct config_leaves *leaves);
/* As configuration_rules.describe. */
struct json *config_leaves_describe(struct arena *a);
/* Whether this row, or one that encloses it, is `fixed`. */
bool config_key_is_fixed(const struct config_key *k);

/* Everything in it lives in the arena. */
struct config_merge {
    struct arena *arena;
    struct json *tree;    /* normalized, with secrets */
    struct json *sources; /* by a leaf's path: "file", "flag" or "NodeConfiguration/NAME" */
};

/* Starts with the normalized tree of keelson.yaml, which may be NULL. */
void config_merge_init(struct config_merge *m, struct arena *a, const struct json *file);
/* Adds layers, an array of {name, config}, and validates the result, which it puts into c. The
 * message names the layer and the key. After a failure m and c are of no use. */
int config_merge_layers(struct config_merge *m, const struct json *layers, struct config *c,
                        struct err *err) MUST_CHECK;
/* Adds a tree that is not validated. */
void config_merge_add(struct config_merge *m, const struct json *tree, const char *source);
/* [{key, value, source}] for every leaf, without secrets. */
struct json *config_merge_effective(const struct config_merge *m);

/* Validates and normalizes one layer in place. c is scratch space. */
int config_layer_read(struct arena *a, struct json *layer, struct config *c,
                      struct configuration_fault *fault) MUST_CHECK;

struct config_change {
    uint32_t restarts;
    bool addressing;
};
/* What it takes to go from one normalized tree to another. */
struct config_change config_compare(struct arena *a, const struct json *before,
                                    const struct json *after);

/* A value as status shows it: a string as it is, anything else as JSON; long ones end in "...". */
struct str config_value_text(struct arena *a, const struct json *value);
/* Replaces the value of each hidden leaf of a normalized tree with CONFIG_REDACTED. */
void config_redact(struct json *tree);

/* For api_options. */
extern const struct configuration_rules config_rules;

#endif
