/* A pod is charged for its extended resources, so the ResourceClaim that a scheduler creates for
 * them is not charged again under those names. Source: KEP-5004. */
#ifndef QUOTA_EXTENDED_CLAIM_H
#define QUOTA_EXTENDED_CLAIM_H

#include "kube/quota/quota.h"

#define QUOTA_EXTENDED_CLAIM "resource.kubernetes.io/extended-resource-claim" /* its annotation */

/* The owner reference to the pod that the item says it is this claim of, or NULL. */
const struct json *quota_claim_owner(const struct quota_item *item);
/* The claim that the pod's status names; empty if none. */
struct str quota_claim_of_pod(const struct json *pod);
/* Subtracts the usage of that pod (may be NULL) from the claim's. Anyone can name a pod as the
 * owner, so the pod must name the claim too, unless a scheduler is creating it. */
void quota_subtract_pod(struct amounts *usage, const struct quota_item *claim,
                        const struct json *pod, bool by_scheduler);

#endif
