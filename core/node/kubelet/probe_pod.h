/*
 * The pod with which a trial checks that the node runs containers (node_probe_pod_start of node.h).
 * It is a static pod, so it needs neither the scheduler nor the API's admission, while CNI plugins
 * that look pods up find its mirror. The kubelet admits it always, and it takes no other pod's
 * room.
 *
 * Its container (lib/port/probe_image.h) passes the pod's UID from a downwardAPI volume through an
 * emptyDir to its termination message. It is run again until that has worked.
 */
#ifndef NODE_PROBE_POD_H
#define NODE_PROBE_POD_H

#include "node/kubelet/types.h"

/* In place of containers_work, without a growing back-off. False: the check has passed. */
bool probe_pod_work(struct pod *p);
/* Takes the place of a Warning event while the pod is being prepared. */
void probe_pod_warn(struct pod *p, const char *reason, const char *message);
/* The pod is gone: removes its mirror and its image. */
void probe_pod_forget(struct pod *p);

#endif
