/*
 * The labels and taints of `node:` in the configuration. An annotation has that section as it was
 * last applied, so that only its changes are applied later, and what others have changed stays.
 * A node may not change its taints: it reports those that differ, with the command to run.
 */
#ifndef NODE_STATUS_CONFIGURED_H
#define NODE_STATUS_CONFIGURED_H

#include "node/kubelet/types.h"

/* Adds them to a Node that is about to be created. */
void configured_register(const struct node *n, struct arena *a, struct json *node);
/* Adds their changes to a merge patch of the stored Node. */
void configured_reconcile(struct node *n, struct arena *a, struct str stored, struct json *patch);

#endif
