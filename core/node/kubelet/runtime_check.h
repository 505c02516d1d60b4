/*
 * Whether containers can start on this node, for the condition ContainerRuntimeUnhealthy.
 *
 * A pod can be at fault itself, so its failure decides nothing. If no container starts after it,
 * the probe pod (probe_pod.h) runs once. If that fails too, it is repeated with a back-off until
 * any container starts. A node without failures never runs it.
 */
#ifndef NODE_RUNTIME_CHECK_H
#define NODE_RUNTIME_CHECK_H

#include "lib/base/backoff.h"
#include "lib/base/err.h"
#include "node/kubelet/types.h"

struct runtime_check {   /* starts zeroed */
    int64_t due_ms;      /* of the probe pod; 0: there is no suspicion */
    int64_t deadline_ms; /* 0: the probe pod is not running for this check */
    bool probe_failed;
    struct backoff backoff;
    struct err failure;
};

struct runtime_check *node_runtime_check(const struct node *n); /* node.c keeps it */

/* The runtime could not create the pod's sandbox, or create or start one of its containers. */
void runtime_check_failed(struct pod *p);
void runtime_check_started(struct pod *p);
void runtime_check_tick(struct node *n);
const char *runtime_check_failure(const struct node *n); /* or NULL */

#endif
