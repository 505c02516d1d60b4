/*
 * From the choice of a node to a bound pod: plugins reserve, then prepare one after the other, then the pod
 * is bound; what fails is given back and the pod is tried again.
 */
#ifndef SCHED_BIND_H
#define SCHED_BIND_H

#include "controlplane/scheduler/cycle.h"
#include "controlplane/scheduler/extenders/call.h"
#include "controlplane/scheduler/report.h"

struct binder {
    struct reports *reports;
    struct sched_state *state;
    const struct extenders *extenders; /* one of them may bind in our place */
    struct list under_way;
    /* The pod is bound (failure NULL) or comes back. node: its name. is_pending: it comes back only because
     * a pre_bind ended with SCHED_STILL_PENDING. */
    void (*done)(void *ctx, const struct sched_pod *pod, const char *node, const char *failure, bool is_pending);
    void *ctx;
};

void binder_init(struct binder *b);
void binder_done(struct binder *b); /* gives back what is reserved; done runs for none */

/* The pod's place on the node is assumed already. The cycle lies in its arena, which is taken over when a
 * plugin has something to do for the binding. done runs once, perhaps before this returns; never after -E_*,
 * when a plugin refused (sched_reason) or memory ran out. */
int binder_bind(struct binder *b, struct sched_cycle *c, const struct sched_node *node) MUST_CHECK;

/* If the pod still waits for a plugin, ends that as a failure; done runs before this returns. */
void binder_cancel(struct binder *b, const char *uid, const char *message);

#endif
