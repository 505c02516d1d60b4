/* Lets other parts of the kubelet's process add their metrics to its /metrics. */
#ifndef NODE_METRICS_COLLECTORS_H
#define NODE_METRICS_COLLECTORS_H

#include "lib/base/metrics.h"

struct node;

/* It lives as long as the node. NULL: out of memory. */
struct metrics *node_metrics_registry(struct node *n);

#endif
