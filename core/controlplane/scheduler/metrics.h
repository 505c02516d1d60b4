/* The scheduler's metrics, with kube-scheduler's names, labels and buckets. Times are real time in
 * nanoseconds. */
#ifndef SCHED_METRICS_H
#define SCHED_METRICS_H

#include "controlplane/scheduler/profile.h"
#include "controlplane/scheduler/queue.h"

enum sched_result {
    SCHED_RESULT_SCHEDULED,
    SCHED_RESULT_UNSCHEDULABLE,
    SCHED_RESULT_ERROR,
    SCHED_RESULTS
};

struct sched_metrics;

/* The profiles and the queue outlive it. NULL: out of memory. Free it with mem_free. */
struct sched_metrics *sched_metrics_new(const struct sched_profile *profiles, size_t profile_count,
                                        const struct sched_queue *queue);

/* Filtering, scoring and preemption have ended for the pod's current attempt. */
void sched_metrics_algorithm(struct sched_metrics *m, const struct sched_item *it, int64_t now_ns);
/* The attempt has ended; call it before the queue counts a failure. */
void sched_metrics_attempt(struct sched_metrics *m, const struct sched_item *it,
                           enum sched_result result, int64_t now_ns);
/* victims: 0 if preemption did not help. */
void sched_metrics_preemption(struct sched_metrics *m, size_t victims);

void sched_metrics_write(const struct sched_metrics *m, struct buf *out);

#endif
