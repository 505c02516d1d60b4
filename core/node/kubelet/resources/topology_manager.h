/*
 * Upstream's CPU, memory and topology managers in one. At admission the containers of a Guaranteed
 * pod get exclusive CPUs and memory on the fewest NUMA nodes, and keep them until the pod
 * terminates. All other containers use the shared pool. With all three off, node.topology is NULL
 * and every function here does nothing.
 */
#ifndef NODE_RESOURCES_TOPOLOGY_MANAGER_H
#define NODE_RESOURCES_TOPOLOGY_MANAGER_H

#include "node/kubelet/resources/assignments.h"

/* When the runtime is up, which may have set huge pages aside. Again: nothing. */
void topology_start(struct node *n);
void topology_free(struct topology *m);
/* All of the pod or nothing: -E_FORBIDDEN with upstream's reason. */
int topology_admit(struct step *s, const char **ret_reason, struct err *err) MUST_CHECK;
/* -E_LIMIT: the resize from `given` to the step's spec would change what was placed. */
int topology_check_resize(struct step *s, const struct json *given, struct err *err) MUST_CHECK;
void topology_release(struct node *n); /* what pods had that have ended */

/* Sums a pod up from its last container: an init container runs in the place of all after it. */
int64_t topology_pod_sum(int64_t sum, int64_t own, const struct container *c);

const struct assignment *topology_assignment(const struct container *c); /* or NULL */
bool topology_is_exclusive(const struct container *c);          /* it has CPUs of its own */
struct machine_room topology_allocatable(const struct node *n); /* what the managers give out */
/* Sets cpus and mems of the OCI's linux.resources.cpu. */
void topology_put(const struct container *c, struct arena *a, struct json *cpu);

#endif
