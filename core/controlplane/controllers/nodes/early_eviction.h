/*
 * Which pods of a dead node are evicted before their tolerations end: those that have only the
 * default tolerations, and that would be replaced by a working pod on another node.
 * node_lifecycle.c decides when a node counts as dead.
 */
#ifndef CTL_EARLY_EVICTION_H
#define CTL_EARLY_EVICTION_H

#include "controlplane/controllers/ctl_int.h"

struct early_eviction {
    struct ctl *ctl;
    struct cache *pods, *namespaces, *replica_sets, *replication_controllers;
};

/* The cache of pods must get the index "node". */
int early_eviction_init(struct early_eviction *e, struct ctl_unit *u) MUST_CHECK;
/* By node_failure.early_eviction, or else by the cluster's switch. */
bool early_eviction_is_on(const struct early_eviction *e, struct arena *a);

/* A pod spec's first toleration for the NoExecute taint of an unreachable node, as admission looks
 * for it; or NULL. */
const struct json *early_eviction_find_toleration(const struct json *spec);
/* Whether admission may have added it. It has not if the pod's template has one. */
bool early_eviction_looks_defaulted(const struct ctl *c, const struct json *toleration);

/* The node's pods that may go now, in the plan's arena. With `explain`, the others that have the
 * default tolerations get an event with the reason. -E_NOMEM. */
int early_eviction_select(const struct early_eviction *e, struct plan *p, const char *node,
                          bool explain, struct ctl_list *ret_pods) MUST_CHECK;
void early_eviction_evict(const struct early_eviction *e, struct plan *p,
                          const struct ctl_list *pods, const char *node, int64_t silent_s);

#endif
