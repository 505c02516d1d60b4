/*
 * Preemption: when no node has room for a pod, which less important pods must go, and where, so that it has.
 * Victims and node are chosen as upstream does: as few disrupted budgets as possible, then the least important
 * victims, then the fewest, then the youngest. Source: kubernetes.io, "Pod Priority and Preemption".
 */
#ifndef SCHED_PREEMPT_H
#define SCHED_PREEMPT_H

#include "controlplane/scheduler/cycle.h"

struct sched_preemption {
    struct sched_node *node; /* NULL: it does not help */
    struct sched_placed **victims; /* in the cycle's arena */
    size_t count;
    bool undecided; /* it was not tried: the pod keeps the node that it was nominated for */
};

/* After sched_choose found no node. budgets: the cache of PodDisruptionBudgets with its index "selects", or
 * NULL. Says why not in `why`. */
void sched_preempt(struct sched_cycle *c, const struct sched_choice *choice, const struct cache *budgets,
                   struct sched_preemption *ret_preemption, struct buf *why);

#endif
