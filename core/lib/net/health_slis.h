/* /metrics/slis of a component: the results of its health checks (KEP-3466). */
#ifndef WIRE_HEALTH_SLIS_H
#define WIRE_HEALTH_SLIS_H

#include "lib/base/metrics.h"

struct health_slis { /* all zero: no check has run */
    struct metrics *registry;
    struct metric *last, *total;
};

void health_slis_done(struct health_slis *s);
/* type: "healthz", "livez" or "readyz". Without memory, the sample is lost. */
void health_slis_observe(struct health_slis *s, const char *type, const char *check, bool passed);
/* started_s: of the process, since the epoch. */
void health_slis_write(const struct health_slis *s, int64_t started_s, struct buf *out);

#endif
