/* Ends the victims of a preemption: each is told why in its status, then deleted; an event says who came. */
#ifndef SCHED_EVICT_H
#define SCHED_EVICT_H

#include "controlplane/scheduler/preempt.h"
#include "controlplane/scheduler/report.h"

/* The victim could not be ended. Both are uids. */
typedef void evict_failed_fn(void *ctx, const char *victim, const char *preemptor, const char *message);

struct evictions {
    struct reports *reports;
    struct list under_way;
    evict_failed_fn *failed;
    void *ctx;
};

void evictions_init(struct evictions *all, struct reports *r, evict_failed_fn *fn, void *ctx);
void evictions_done(struct evictions *all); /* after reports_done */

/* The victims count as preempted at once, so that nobody else is chosen before the API shows it. */
void evict_all(struct evictions *all, const struct sched_pod *preemptor, const char *scheduler,
               const struct sched_preemption *p);

#endif
