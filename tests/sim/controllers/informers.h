/*
 * Copies of the cluster's objects, from watches that move between the members.
 *
 * Invariants: a watch's revisions rise, and it adds exactly the objects that it has not had.
 */
#ifndef TESTS_SIM_CONTROLLERS_INFORMERS_H
#define TESTS_SIM_CONTROLLERS_INFORMERS_H

#include "lib/codec/json.h"

enum kind {
    DEPLOYMENTS,
    REPLICA_SETS,
    STATEFUL_SETS,
    DAEMON_SETS,
    JOBS,
    PODS,
    BUDGETS,
    SERVICES,
    SLICES,
    ENDPOINTS,
    QUOTAS,
    CONFIG_MAPS,
    CLAIMS,
    VOLUMES,
    NODES,
    LEASES,
    KINDS
};

/* Called for each event, in the order of its kind, when `informer_items` has the change. Both
 * objects are NULL after a list, before which events may have been missed. It must not block. */
typedef void informer_fn(enum kind kind, const struct json *old, const struct json *new,
                         int64_t revision);

void informers_start(informer_fn *changed);
const struct json *informer_items(enum kind kind); /* it changes while the caller blocks */
const char *informers_match_members(void);         /* each member lists the same objects */

#endif
