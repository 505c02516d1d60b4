/* workqueue_*: the metrics of controllers' queues, with client-go's names and buckets. */
#ifndef CLIENT_QUEUE_METRICS_H
#define CLIENT_QUEUE_METRICS_H

#include "lib/base/metrics.h"

struct controller;
struct queue;

enum queue_metric {
    QUEUE_DEPTH,
    QUEUE_ADDS,
    QUEUE_RETRIES,
    QUEUE_WAIT,
    QUEUE_WORK,
    QUEUE_UNFINISHED,
    QUEUE_LONGEST,
    QUEUE_METRICS
};

extern const struct metric_spec queue_metric_specs[QUEUE_METRICS];

/* The series of one queue, which follow the metric's head. */
void queue_write_metric(const struct queue *q, const char *name, enum queue_metric which,
                        struct buf *out);
void controller_write_metric(const struct controller *c, enum queue_metric which, struct buf *out);

#endif
