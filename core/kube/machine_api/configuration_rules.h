/* What the API server needs to know about the keys of keelson.yaml, for NodeConfigurations. */
#ifndef PORT_CONFIGURATION_RULES_H
#define PORT_CONFIGURATION_RULES_H

#include "lib/codec/json.h"

#define CONFIG_REDACTED "<redacted>" /* is shown in place of a secret */

struct cluster_net;

struct configuration_fault {
    char field[256];    /* "registries[0].host"; "": the whole configuration */
    struct err problem; /* never quotes a secret */
};

struct configuration_traits {
    bool has_secrets;
    bool addressing; /* it can make a node unreachable */
};

/* Layers are arrays of {name, config}, in ascending precedence. */
/* Among predicted roles: an appliance reboots. No role has this bit. */
enum { CONFIGURATION_REBOOTS = 1 };

struct configuration_rules {
    /* Validates one layer, for the cluster's stored format. -E_INVALID, -E_FORBIDDEN, -E_NOMEM. */
    int (*check)(struct arena *a, const struct json *config, bool cluster_wide, uint32_t format,
                 const struct cluster_net *cluster, struct configuration_traits *ret_traits,
                 struct configuration_fault *fault);
    /* Removes the secrets that only control plane nodes use. True if there were any. */
    bool (*withhold)(struct json *config);
    /* Calls fn with the path of each key that can hold a secret, and with its former path. */
    void (*each_secret)(void (*fn)(void *ctx, const char *path), void *ctx);
    /* Predicts what going from one set of layers to another does to the node that has this
     * NodeMachine status (or NULL): the roles that read a changed key, by 1 << role_id.
     * -E_INVALID: the node would refuse it. */
    int (*predict)(struct arena *a, const struct json *before, const struct json *after,
                   const struct json *status, uint32_t *ret_roles, struct err *err);
    /* -E_INVALID if that change would leave this Node (NULL: any) unable to run pods. */
    int (*check_capacity)(struct arena *a, const struct json *before, const struct json *after,
                          const struct json *node, const struct json *status, struct err *err);
    /* The keys that a layer may have, for forms: [{key, type, description, default, choices,
     * clusterWide, secret, parts: [{key, description}]}]. Check the arena's `failed`. */
    struct json *(*describe)(struct arena *a);
};

#endif
