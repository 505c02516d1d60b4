/*
 * The Container Runtime Interface (runtime.v1) for tools such as crictl. The kubelet itself does
 * not speak it: it answers here for the runtime, which as root parses nothing. A sandbox's id is
 * its pod's uid. Pods and containers come from the API only, so calls that make one are refused.
 */
#ifndef NODE_CRI_CRI_H
#define NODE_CRI_CRI_H

#include "node/node_int.h"

/* Takes listen_fd over when it succeeds. Whoever can connect to it may do everything. */
int cri_new(struct node *n, int listen_fd, struct cri **ret_cri) MUST_CHECK;
void cri_free(struct cri *cri); /* accepts NULL */
void cri_exec_exited(struct cri *cri, uint64_t session,
                     const struct runtime_exit *e); /* likewise */

#endif
