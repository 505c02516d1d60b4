/*
 * Counters and histograms of the kubelet's operations, for /metrics. Out of memory loses samples.
 */
#ifndef NODE_METRICS_OP_METRICS_H
#define NODE_METRICS_OP_METRICS_H

#include "node/kubelet/containers/container.h"

/* Before the container's state becomes `next`. */
void op_metrics_container(struct container *c, enum container_state next);
/* Once, when the API server knows that it runs. Pods that ran before the kubelet started do not
 * count. */
void op_metrics_pod_running(struct pod *p);
void op_metrics_eviction(struct node *n, const char *signal);
void op_metrics_csi_call(struct node *n, const char *driver, const char *method, const char *status,
                         int64_t duration_ms);

void op_metrics_write(const struct op_metrics *t, struct buf *out); /* accepts NULL */
void op_metrics_free(struct op_metrics *t);                         /* accepts NULL */

#endif
