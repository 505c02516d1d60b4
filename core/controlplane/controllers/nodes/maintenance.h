/* The state for kube/maintenance/maintenance.h, from the controllers' caches. They can be stale:
 * the API server then refuses the write that would take the lock, with a conflict. */
#ifndef CTL_NODES_MAINTENANCE_H
#define CTL_NODES_MAINTENANCE_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/maintenance/maintenance.h"

struct ctl_maintenance {
    const struct ctl *ctl;
    struct cache *nodes, *machines, *members, *volumes;
};

int ctl_maintenance_init(struct ctl_maintenance *c, struct ctl_unit *u) MUST_CHECK;
/* In the plan's arena. upgrades NULL: without the drains and limits of Upgrades. */
struct maintenance ctl_maintenance_load(const struct ctl_maintenance *c,
                                        const struct cache *upgrades, struct plan *p);
/* The part of that which needs no cache. */
void ctl_maintenance_add_voters(struct maintenance *m, const struct ctl_replicas *r);

#endif
