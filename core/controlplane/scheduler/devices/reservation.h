/*
 * Reserve and PreBind for a pod's ResourceClaims. For each claim, first the finalizer and then the
 * allocation and reservation are written against the cached resourceVersion; each step waits for
 * the cache to see a newer one. A device stays assumed until the cache shows it as allocated.
 * Then the pod waits for the devices' binding conditions.
 *
 * The claim for extended resources is named in the pod's status before it is created, so that
 * quotas never count its devices twice.
 *
 * Writes are not rolled back when binding fails, because the binding may have succeeded without a
 * response. They are revoked when the pod is tried again and no node suits it.
 */
#ifndef SCHED_DEVICES_RESERVATION_H
#define SCHED_DEVICES_RESERVATION_H

#include "controlplane/scheduler/devices/allocate.h"
#include "lib/loop/activity.h"

struct reservation { /* all zero: not begun */
    struct selector_index_entry *places, *assumed;
    struct sched_part *part;
    const struct pod_claim *claims, *current;
    const struct json *pod_patch; /* until it is sent */
    const char *node;             /* once writing has begun */
    bool created, waiting;        /* the new claim was sent; for binding conditions */
    int64_t written_over;         /* the version of the current claim */
    struct client_call *call;
    struct loop_task step;
    struct activity_callback step_callback;
    struct loop_timer patience;
    struct activity_callback patience_callback;
};

/* Promises the devices of the claims' allocations. After -E_NOMEM it needs reservation_done, too.
 */
int reservation_init(struct reservation *r, struct sched_part *p,
                     const struct pod_claim *claims) MUST_CHECK;
/* Ends in sched_part_done. pod_patch: for the pod's status, or NULL. */
void reservation_write(struct reservation *r, const char *node, const struct json *pod_patch);
void reservation_done(struct reservation *r); /* any number of times */
void reservations_wake(struct inventory *v, const char *claim_key);

/* Takes this version of a claim from a pod, and deallocates it unless another pod has it. A claim
 * without an allocation is deleted. The change wakes the pod. A failure is logged, and the pod's
 * next attempt repeats it. */
void reservation_revoke(struct inventory *v, const struct json *claim, const char *pod_uid);
void reservation_revocations_cancel(struct inventory *v);

#endif
