/* The cluster's DRA devices and their allocation state. All scheduler profiles share one inventory,
 * so that no device is allocated twice. */
#ifndef SCHED_DEVICES_INVENTORY_H
#define SCHED_DEVICES_INVENTORY_H

#include "controlplane/scheduler/plugin.h"
#include "kube/cel/cel.h"
#include "kube/dra/devices.h"

struct inventory {
    unsigned refs;
    struct sched_host *host;
    struct cache *claims, *slices, *classes, *rules, *pods; /* NULL without the host's caches */
    struct cache_listener *listeners[4];
    struct map decoded;  /* objects that were needed, by uid */
    struct map counters; /* by pool; see counters.h */
    struct map promised; /* uids of claims whose allocation is being written */
    struct selector_index
        assumed;         /* reservations, under the keys of the devices that they allocate */
    uint64_t generation; /* goes up with changes that are not of single nodes */
    struct selector_index
        reservations;        /* under NAMESPACE/NAME of their claims; see reservation.h */
    struct list revocations; /* requests under way; see reservation.h */
};

/* By allocated and assumed claims. Administrative access does not count. */
enum device_use { DEVICE_FREE, DEVICE_SHARED, DEVICE_TAKEN };

/* A device that a node can reach. Valid until a cache changes. */
struct candidate {
    struct candidate *next;
    struct device_id id;
    const struct json *device;
    const struct json
        *reach;         /* who has its nodeName, nodeSelector or allNodes: it or its slice's spec */
    int64_t generation; /* of its pool */
    enum device_use use;
    bool shareable;         /* allowMultipleAllocations */
    bool incomplete;        /* slices of its pool are missing */
    struct cel_value value; /* null until a selector needs it */
};

/* A plugin's start and stop. */
int inventory_start(struct sched_host *host, const struct json *args, void **ret_self,
                    struct err *err) MUST_CHECK;
void inventory_stop(void *self);

bool inventory_synced(const struct inventory *v);
int64_t inventory_now_us(const struct inventory *v); /* real time */
/* A cached object, decoded once for each version. NULL: out of memory. */
const struct json *inventory_tree(struct inventory *v, const struct object *o);
enum device_use inventory_use(struct inventory *v, struct device_id id);
/* Calls fn with the allocation results that hold the device; a result may come more than once.
 * -E_NOMEM. */
int inventory_each_result(struct inventory *v, struct device_id id,
                          void (*fn)(void *ctx, const struct json *result), void *ctx) MUST_CHECK;
/* The name of the DeviceClass behind an extended resource, or NULL. v may be NULL. */
const char *inventory_class_of(struct inventory *v, const char *resource);
/* Those of the newest generation of each pool, by name of slice, and those with binding conditions
 * last. Out of memory sets a->failed. */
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
