/*
 * The ResourceClaim for those extended resources of a pod that DRA provides on a node. Each
 * container has a request of its own, but an init container first uses the devices of the
 * containers that start after it. Source: KEP-5004.
 *
 * Functions report a lack of memory in a->failed.
 */
#ifndef SCHED_DEVICES_EXTENDED_CLAIM_H
#define SCHED_DEVICES_EXTENDED_CLAIM_H

#include "lib/codec/json.h"

struct extended_claim {
    struct json *claim;
    struct json *pod_status; /* status.extendedResourceClaimStatus */
};

/* It is the same in each attempt, so that a lost response cannot leave a second claim. */
const char *extended_claim_name(struct arena *a, const struct json *pod);
/* classes: resource name -> name of its DeviceClass. All NULL if no container requests one. */
struct extended_claim extended_claim_new(struct arena *a, const struct json *pod,
                                         const struct json *classes);

#endif
