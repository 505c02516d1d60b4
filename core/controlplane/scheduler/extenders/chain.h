/*
 * Calls the scheduler extenders for one pod, in order. A scheduling cycle cannot block, because the
 * cluster changes meanwhile: it stores its request in a sched_advice (plugin.h) and returns, and a
 * new cycle decides with the responses.
 */
#ifndef SCHED_EXTENDERS_CHAIN_H
#define SCHED_EXTENDERS_CHAIN_H

#include "controlplane/scheduler/extenders/call.h"
#include "controlplane/scheduler/plugin.h"

struct extender_chain {
    /* Set by the owner. */
    const struct extenders *extenders;
    struct cache *pods, *nodes;
    struct sched_state *state;
    void (*done)(void *ctx, const char *failure); /* NULL: the advice has its responses */
    void *ctx;

    struct object *pod; /* NULL: none is being asked about */
    struct sched_class *class;
    struct sched_advice advice;
    size_t step;
    const struct json *asked; /* the extender */
    struct extender_call *call;
};

/* The advice for this pod's cycles until extender_chain_end; NULL: no extender has a say in its
 * place. */
struct sched_advice *extender_chain_begin(struct extender_chain *c, struct object *pod,
                                          struct sched_class *class);
/* Asks what the advice has as SCHED_ASKING. done runs once, perhaps before this returns. */
void extender_chain_run(struct extender_chain *c);
void extender_chain_end(struct extender_chain *c); /* cancels; harmless twice */

#endif
