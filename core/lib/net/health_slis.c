/* See health_slis.h. */
#include "lib/net/health_slis.h"

static const char *const last_labels[] = {"name", "type", NULL};
static const char *const total_labels[] = {"name", "status", "type", NULL};
static const struct metric_spec last = {"kubernetes_healthcheck",
                                        "Whether the last run of a health check passed.",
                                        METRIC_GAUGE, last_labels, NULL};
static const struct metric_spec total = {"kubernetes_healthchecks_total",
                                         "Runs of a health check, by result.", METRIC_COUNTER,
                                         total_labels, NULL};
static const struct metric_spec started = {"process_start_time_seconds",
                                           "When the process started, in seconds since the epoch.",
                                           METRIC_GAUGE, NULL, NULL};

void health_slis_done(struct health_slis *s)
{
    metrics_free(s->registry);
    *s = (struct health_slis){0};
}

void health_slis_observe(struct health_slis *s, const char *type, const char *check, bool passed)
{
    if (!s->registry && metrics_new(&s->registry) < 0)
        return;
    if (!s->last)
        s->last = metrics_add(s->registry, &last);
    if (!s->total)
        s->total = metrics_add(s->registry, &total);
    const struct str status = passed ? STR("success") : STR("error");
    metric_set(s->last, (struct str[]){str_of(check), str_of(type)}, passed);
    metric_add(s->total, (struct str[]){str_of(check), status, str_of(type)}, 1);
}

void health_slis_write(const struct health_slis *s, int64_t started_s, struct buf *out)
{
    if (s->registry)
        metrics_write(s->registry, out);
    metrics_write_single(out, &started, (double)started_s);
}
