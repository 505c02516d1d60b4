/* process_*, as Prometheus' client libraries define them, for the roles that serve metrics. */
#ifndef MAIN_PROCESS_METRICS_H
#define MAIN_PROCESS_METRICS_H

#include "lib/base/metrics.h"

/* Once, before the process is confined. Without it, only the CPU time is reported. */
void process_metrics_open(void);
/* A collector's function; ctx is not used. The start time is up to the server. */
void process_metrics_write(void *ctx, struct buf *out);

#endif
