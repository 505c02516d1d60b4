/* Whether the API still shows what an earlier kubelet process reported. */
#ifndef NODE_STATUS_REPORTED_H
#define NODE_STATUS_REPORTED_H

#include "lib/base/str.h"

struct node;

/* 0 if this process has reported the Node as Ready, and has itself found ready each pod that the
 * API shows as Ready or does not show yet. Otherwise -E_AGAIN, which names what is missing. */
int node_check_reported(struct node *n, struct err *err) MUST_CHECK;

#endif
