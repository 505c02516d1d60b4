/*
 * Asks the extenders about one pod, one after the other. A cycle cannot wait, since the cluster
 * changes meanwhile: it leaves its question in a sched_advice (plugin.h) and ends, and a new cycle
 * decides with the answers.
 */
#ifndef SCHED_EXTENDERS_CONSULT_H
#define SCHED_EXTENDERS_CONSULT_H

#include "sched/extenders/call.h"
#include "sched/plugin.h"

struct consult {
    /* Set by the owner. */
    const struct extenders *extenders;
    struct cache *pods, *nodes;
    struct sched_state *state;
    void (*done)(void *ctx, const char *failure); /* NULL: the advice has its answers */
    void *ctx;

    struct object *pod; /* NULL: none is being asked about */
    struct sched_class *class;
    struct sched_advice advice;
    size_t step;
    const struct json *asked; /* the extender */
    struct extender_call *call;
};

/* The advice for this pod's cycles until consult_end; NULL: no extender has a say in its place. */
struct sched_advice *consult_begin(struct consult *c, struct object *pod,
                                   struct sched_class *class);
/* Asks what the advice has as SCHED_ASKING. done runs once, perhaps before this returns. */
void consult_ask(struct consult *c);
void consult_end(struct consult *c); /* cancels; harmless twice */

#endif
