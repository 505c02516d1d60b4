/* Nodes and pods for tests of the scheduler's decisions, without a loop and without an API. */
#ifndef TESTS_UNIT_SCHED_WORLD_H
#define TESTS_UNIT_SCHED_WORLD_H

#include "controlplane/scheduler/preempt.h"

struct world {
    struct sched_host host;
    struct sched_state state;
    struct sched_profile profile;
    struct arena arena;
    unsigned pods; /* made so far */
};

void world_init(struct world *w);
void world_done(struct world *w);

struct json *world_json(struct world *w, const char *format, ...) PRINTF_LIKE(2, 3);
void world_node(struct world *w, const char *format, ...) PRINTF_LIKE(2, 3); /* the object */
void world_namespace(struct world *w, const char *name, const char *labels);
void world_tell(struct world *w, const struct json *pod, bool deleted); /* as the cache does */
/* A pod on a node. meta and spec: more members of them, without braces; namespace "default" unless meta says. */
void world_pod(struct world *w, const char *uid, const char *node, const char *meta, const char *spec);
void world_pod_gone(struct world *w, const char *uid);

/* The node for a pod of namespace "default", or NULL with the whole message, preemption and all. */
const char *world_choose(struct world *w, const char *meta, const char *spec, char why[SCHED_MESSAGE]);
/* The same for a whole pod; *ret_victims (may be NULL) gets "node: uid uid" when preemption helps. */
const char *world_place(struct world *w, const struct json *pod, char why[SCHED_MESSAGE], char *ret_victims,
                        size_t size);

#endif
