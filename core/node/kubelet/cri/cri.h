/*
 * The Container Runtime Interface (runtime.v1) server, for tools such as crictl. The kubelet does
 * not use the CRI itself; it serves it on behalf of the runtime, which runs as root and parses
 * nothing.
 *
 * A sandbox that a client creates is a pod of POD_SOURCE_CRI: the API server does not know it,
 * only the client starts and stops its containers, and the next start of the kubelet removes it as
 * an orphan.
 */
#ifndef NODE_CRI_CRI_H
#define NODE_CRI_CRI_H

#include "node/kubelet/types.h"

/* Takes listen_fd over when it succeeds. Whoever can connect to it may do everything. */
int cri_new(struct node *n, int listen_fd, struct cri **ret_cri) MUST_CHECK;
void cri_free(struct cri *cri); /* accepts NULL */
void cri_exec_exited(struct cri *cri, uint64_t session,
                     const struct runtime_exit *e); /* likewise */

int cri_pod_new(struct pod *p) MUST_CHECK; /* the pod's state of this module */
void cri_pod_free(struct pod *p);
/* After each step of a pod, also before the socket is open. */
void cri_sync(struct pod *p);
void cri_run_removed(struct container *of, struct instance *run);

#endif
