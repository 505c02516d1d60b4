/* What the kubelet counts of its own work, for /metrics. Lack of memory costs figures, no more. */
#ifndef NODE_METRICS_TALLY_H
#define NODE_METRICS_TALLY_H

#include "node/containers/container.h"

/* Before the container's state becomes `next`. */
void tally_container(struct container *c, enum container_state next);
/* Once, when the API server knows that it runs. Pods that ran before the kubelet started do not
 * count. */
void tally_pod_running(struct pod *p);
void tally_eviction(struct node *n, const char *signal);

void tally_write(const struct tally *t, struct buf *out); /* accepts NULL */
void tally_free(struct tally *t);                         /* accepts NULL */

#endif
