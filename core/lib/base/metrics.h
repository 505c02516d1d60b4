/*
 * Counters, gauges and histograms, and their text form (Prometheus exposition format 0.0.4).
 *
 * A registry keeps series by their label values. It belongs to whoever made it; there is no global
 * one. Label values must not be up to unprivileged clients, because series are never dropped. Every
 * call accepts a NULL metric and does nothing, so that a lack of memory costs only samples.
 *
 * Hot paths avoid the lookup: they count in their own structs, and a collector writes the text.
 */
#ifndef BASE_METRICS_H
#define BASE_METRICS_H

#include "lib/base/buf.h"
#include "lib/base/err.h"
#include "lib/base/list.h"
#include "lib/base/str.h"

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };
enum { METRIC_BUCKETS = 23 }; /* the maximum number of bounds */

struct metric_spec { /* all of it lives as long as the registry */
    const char *name, *help;
    enum metric_type type;
    const char *const *labels; /* ends with NULL; or NULL */
    const double *buckets;     /* of a histogram: upper bounds, rising; ends with 0 */
};

struct metrics;
struct metric;

int metrics_new(struct metrics **ret) MUST_CHECK;
void metrics_free(struct metrics *m); /* accepts NULL */
/* NULL: out of memory. */
struct metric *metrics_add(struct metrics *m, const struct metric_spec *spec);

/* values: one for each label, in their order; copied. */
void metric_add(struct metric *m, const struct str *values, double by);
void metric_set(struct metric *m, const struct str *values, double value);
void metric_observe(struct metric *m, const struct str *values, double value);
/* Forgets all series: before a gauge is set again. */
void metric_clear(struct metric *m);

struct metrics_collector {
    struct list link; /* list_remove ends it; so does metrics_free */
    void (*write)(void *ctx, struct buf *out);
    void *ctx;
};
void metrics_add_collector(struct metrics *m, struct metrics_collector *collector);

/* All metrics in the order in which they were added, then the collectors' text. */
void metrics_write(const struct metrics *m, struct buf *out);
/* A label's value as it stands between its quotes. */
void metrics_escape(struct buf *out, struct str value);

/* ---- for collectors ---- */

struct histogram { /* all zero: empty */
    double sum;
    uint64_t counts[METRIC_BUCKETS + 1]; /* not cumulative */
};

void histogram_observe(struct histogram *h, const struct metric_spec *spec, double value);
/* In seconds. A negative duration, from a clock that was set, counts as 0. */
void histogram_observe_ns(struct histogram *h, const struct metric_spec *spec, int64_t duration_ns);
uint64_t histogram_count(const struct histogram *h);

/* The lines HELP and TYPE, which all series of the metric must follow. */
void metrics_write_head(struct buf *out, const struct metric_spec *spec);
void metrics_write_value(struct buf *out, const struct metric_spec *spec, const struct str *values,
                         double value);
void metrics_write_histogram(struct buf *out, const struct metric_spec *spec,
                             const struct str *values, const struct histogram *h);
/* The head and the value of a metric without labels. */
void metrics_write_single(struct buf *out, const struct metric_spec *spec, double value);

#endif
