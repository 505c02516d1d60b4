/*
 * The kubelet's work that keeps failing (kube/client/failing_keys.h). This is the failure reporter
 * of its loop, and the messages reach health as the Node condition HEALTH_OPERATIONS_FAIL.
 */
#ifndef NODE_STATUS_FAILURES_H
#define NODE_STATUS_FAILURES_H

#include "node/kubelet/types.h"

struct list *node_failures(const struct node *n); /* in node.c */
void node_failures_init(struct node *n);
void node_failures_done(struct node *n); /* before the registration is freed */
/* All messages, the oldest first; NULL if there is none. */
const char *node_failures_message(const struct node *n, struct arena *a);

#endif
