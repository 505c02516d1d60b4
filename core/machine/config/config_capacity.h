/* Refuses a change of layers under which a node could not run pods: see kube/health/settings.h. */
#ifndef CONFIG_CONFIG_CAPACITY_H
#define CONFIG_CONFIG_CAPACITY_H

#include "kube/health/settings.h"
#include "machine/config/config_layers.h"

struct config_transition {
    const struct json *old_layers, *new_layers;
    const struct json *old_tree;
    const struct config_merge *merged; /* with the new layers */
    struct health_capacity capacity;
    const struct machine_usage *usage; /* NULL: unknown */
    int64_t huge_bytes;                /* allocated at that usage */
};

/* Only a value that a new or edited layer changes is refused. So a node with an older fault takes
 * other changes, and a layer can always be deleted. -E_INVALID, -E_NOMEM. */
int config_capacity_check(const struct config_transition *t, struct err *err) MUST_CHECK;

#endif
