/*
 * In-place resize (KEP-1287). The spec says what is wanted, each container's `resources` what it
 * has. What fits the node is written to the containers' cgroups one by one, then to the pod's; a
 * container whose resizePolicy asks for it is restarted instead.
 */
#ifndef NODE_RESOURCES_RESIZE_H
#define NODE_RESOURCES_RESIZE_H

#include "node/node_int.h"

/* The step's spec with the resources that the pod and its containers have been given. */
const struct json *resize_given_spec(struct step *s);
/* For a new sandbox: the limits of what the pod has been given, at first what its spec says. */
void resize_sandbox_limits(struct step *s, struct runtime_pod *pod);
/* Of a running pod, before containers are begun: the next step, if any. Leaves in pod->resize what
 * the status is to say. */
void resize_work(struct step *s);

#endif
