/*
 * In-place resize (KEP-1287). The spec says what is wanted, each container's `resources` what it
 * has. What fits the node is written to the containers' cgroups one by one, then to the pod's
 * (which is first if its memory grows); a container whose resizePolicy asks for it is restarted
 * instead. Resizes that compete for room are admitted by priority, QoS class and waiting time.
 */
#ifndef NODE_RESOURCES_RESIZE_H
#define NODE_RESOURCES_RESIZE_H

#include "node/kubelet/types.h"

enum resize_state {
    RESIZE_NONE,
    RESIZE_DEFERRED,
    RESIZE_INFEASIBLE,
    RESIZE_IN_PROGRESS,
    RESIZE_ERROR,
    RESIZE_STATES
};

/* The step's spec with the resources that the pod and its containers have been given. */
const struct json *resize_given_spec(struct step *s);
/* For a new sandbox: the limits of what the pod has been given, at first what its spec says. */
void resize_sandbox_limits(struct step *s, struct runtime_pod *pod);
/* Of a running pod, before containers are begun: the next step, if any. */
void resize_work(struct step *s);
void resize_container_created(struct container *c); /* with the limits of resize_given_spec */

struct resize_status { /* texts may be NULL, and are valid until the pod's next sync */
    enum resize_state state;
    const char *message;
    const char *resources; /* JSON: the pod-level resources in force */
};

struct resize_status resize_status(const struct pod *p);
struct json *resize_allocated(struct step *s); /* the pod's total requests; NULL: none yet */
const char *resize_container_resources(const struct container *c); /* JSON; NULL: not known */

/* After a restart of the kubelet, from the pod's status. resources may be NULL. */
void resize_recall_pending(struct pod *p, enum resize_state state, const char *message,
                           int64_t since_ns);
void resize_recall_pod(struct pod *p, const struct json *status);
void resize_recall_container(struct container *c, const struct json *resources);

#endif
