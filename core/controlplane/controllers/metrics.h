/* The controllers' metrics. */
#ifndef CTL_METRICS_H
#define CTL_METRICS_H

#include "lib/base/buf.h"

struct ctl;

/* Appends workqueue_*, labeled with each controller's name, in Prometheus' text format. */
void ctl_write_metrics(const struct ctl *c, struct buf *out);

#endif
