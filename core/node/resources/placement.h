/*
 * Upstream's CPU, memory and topology managers in one: at admission the containers of a Guaranteed
 * pod get CPUs of their own and memory on as few NUMA nodes as can be, and keep them until the pod
 * ends. All other containers share the CPUs that are left. With all three off, node.placement is
 * NULL and every function here does nothing.
 */
#ifndef NODE_RESOURCES_PLACEMENT_H
#define NODE_RESOURCES_PLACEMENT_H

#include "node/resources/grants.h"

/* When the runtime is up, which may have set huge pages aside. Again: nothing. */
void placement_start(struct node *n);
void placement_free(struct placement *m);
/* All of the pod or nothing: -E_FORBIDDEN with upstream's reason. */
int placement_admit(struct step *s, const char **ret_reason, struct err *err) MUST_CHECK;
/* -E_LIMIT: the resize from `given` to the step's spec would change what was placed. */
int placement_lets_resize(struct step *s, const struct json *given, struct err *err) MUST_CHECK;
void placement_release(struct node *n); /* what pods had that have ended */

/* Sums a pod up from its last container: an init container runs in the place of all after it. */
int64_t placement_beside(int64_t sum, int64_t own, const struct container *c);

const struct grant *placement_of(const struct container *c);     /* or NULL */
bool placement_is_exclusive(const struct container *c);          /* it has CPUs of its own */
struct machine_room placement_allocatable(const struct node *n); /* what the managers give out */
/* Sets cpus and mems of the OCI's linux.resources.cpu. */
void placement_put(const struct container *c, struct arena *a, struct json *cpu);

#endif
