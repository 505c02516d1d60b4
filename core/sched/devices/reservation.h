/*
 * A pod's claims between the choice of its node and its binding. Claim by claim, the finalizer and
 * then allocation and reservation are written over the version that the cache has; each step waits
 * until the cache has a newer one. So a device is promised until the cache shows it as taken.
 *
 * What was written stays when the binding fails, since it may have succeeded unheard.
 */
#ifndef SCHED_DEVICES_RESERVATION_H
#define SCHED_DEVICES_RESERVATION_H

#include "sched/devices/allocate.h"

struct reservation { /* all zero: not begun */
    struct shelved *places;
    struct sched_part *part;
    const struct pod_claim *claims, *current;
    int64_t written_over; /* the version of the current claim */
    struct client_call *call;
    struct loop_task step;
    struct loop_timer patience;
};

/* Promises the devices of the claims' allocations. After -E_NOMEM it needs reservation_done, too.
 */
int reservation_init(struct reservation *r, struct sched_part *p,
                     const struct pod_claim *claims) MUST_CHECK;
void reservation_write(struct reservation *r); /* ends in sched_part_done */
void reservation_done(struct reservation *r);  /* any number of times */
void reservations_wake(struct inventory *v, const char *claim_uid);

#endif
