/* The cluster's DRA devices and their allocation state. All scheduler profiles share one inventory,
 * so that no device is allocated twice. */
#ifndef SCHED_DEVICES_INVENTORY_H
#define SCHED_DEVICES_INVENTORY_H

#include "cel/cel.h"
#include "devices/devices.h"
#include "sched/plugin.h"

struct inventory {
    unsigned refs;
    struct sched_host *host;
    struct cache *claims, *slices, *classes, *rules, *pods; /* NULL without the host's caches */
    struct cache_listener *listeners[4];
    struct map decoded; /* slices and rules that were needed, by uid */
    struct map
        promised; /* keys of devices, and uids of claims, whose allocation is being written */
    uint64_t generation;                /* goes up with changes that are not of single nodes */
    struct selector_index reservations; /* under the uids of their claims; see reservation.h */
    struct list revocations;            /* requests under way; see reservation.h */
};

/* A device that a node can reach. Valid until a cache changes. */
struct candidate {
    struct candidate *next;
    struct device_id id;
    const struct json *device;
    const struct json
        *reach; /* who has its nodeName, nodeSelector or allNodes: it or its slice's spec */
    bool taken;
    bool incomplete;        /* slices of its pool are missing */
    struct cel_value value; /* null until a selector needs it */
};

/* A plugin's start and stop. */
int inventory_start(struct sched_host *host, const struct json *args, void **ret_self,
                    struct err *err) MUST_CHECK;
void inventory_stop(void *self);

bool inventory_synced(const struct inventory *v);
/* Those of the newest generation of each pool, by name of slice. Out of memory sets a->failed. */
struct candidate *inventory_candidates(struct inventory *v, struct arena *a,
                                       const struct sched_node *node);
/* Whether no taint of its own or of a DeviceTaintRule keeps a request with these tolerations off.
 */
bool inventory_tolerated(struct inventory *v, const struct candidate *o,
                         const struct json *tolerations);
/* A claim has changed, or this allocation (may be NULL) was promised to it or is no longer. */
void inventory_claim_changed(struct inventory *v, const struct json *claim,
                             const struct json *allocation);

#endif
