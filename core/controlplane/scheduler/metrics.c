/* See metrics.h. */
#include "controlplane/scheduler/metrics.h"

#include "lib/base/metrics.h"
#include "lib/base/str_buffer.h"

enum { ATTEMPT_LABELS = 15 }; /* the last is "15+" */

static const double attempt_seconds[] = {0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064,  0.128,
                                         0.256, 0.512, 1.024, 2.048, 4.096, 8.192, 16.384, 0};
static const double pod_seconds[] = {0.01,   0.02,   0.04,   0.08,    0.16,    0.32,    0.64,
                                     1.28,   2.56,   5.12,   10.24,   20.48,   40.96,   81.92,
                                     163.84, 327.68, 655.36, 1310.72, 2621.44, 5242.88, 0};
static const double attempt_counts[] = {1, 2, 4, 8, 16, 0};
static const double victim_counts[] = {1, 2, 4, 8, 16, 32, 64, 0};

static const char *const by_result[] = {"profile", "result", NULL};
static const char *const by_attempts[] = {"attempts", NULL};
static const char *const by_queue[] = {"queue", NULL};
static const char *const by_plugin[] = {"plugin", "profile", NULL};
static const char *const by_type[] = {"type", NULL};

static const struct metric_spec
    attempts_total = {"scheduler_schedule_attempts_total",
                      "Number of scheduling attempts by result.", METRIC_COUNTER, by_result, NULL},
    attempt_duration = {"scheduler_scheduling_attempt_duration_seconds",
                        "Duration of a scheduling attempt, including the binding.",
                        METRIC_HISTOGRAM, by_result, attempt_seconds},
    algorithm_duration = {"scheduler_scheduling_algorithm_duration_seconds",
                          "Time spent on filtering, scoring and preemption for one attempt.",
                          METRIC_HISTOGRAM, NULL, attempt_seconds},
    pod_duration = {"scheduler_pod_scheduling_sli_duration_seconds",
                    "Time from a pod's first scheduling attempt until it is bound.",
                    METRIC_HISTOGRAM, by_attempts, pod_seconds},
    pod_attempts = {"scheduler_pod_scheduling_attempts", "Number of attempts that a pod needed.",
                    METRIC_HISTOGRAM, NULL, attempt_counts},
    preemptions_total = {"scheduler_preemption_attempts_total", "Number of preemption attempts.",
                         METRIC_COUNTER, NULL, NULL},
    preemption_victims = {"scheduler_preemption_victims", "Number of victims of one preemption.",
                          METRIC_HISTOGRAM, NULL, victim_counts},
    pending_pods = {"scheduler_pending_pods", "Number of pending pods by queue.", METRIC_GAUGE,
                    by_queue, NULL},
    unschedulable_pods = {"scheduler_unschedulable_pods",
                          "Number of unschedulable pods that each plugin has rejected.",
                          METRIC_GAUGE, by_plugin, NULL},
    cache_size = {"scheduler_cache_size", "Number of nodes and pods in the scheduler's cache.",
                  METRIC_GAUGE, by_type, NULL};

struct sched_metrics {
    const struct sched_profile *profiles;
    size_t profile_count;
    const struct sched_queue *queue;
    uint64_t preemptions;
    struct histogram algorithm, pod_attempts, victims, pod_durations[ATTEMPT_LABELS];
    struct histogram attempts[][SCHED_RESULTS]; /* by profile */
};

struct sched_metrics *sched_metrics_new(const struct sched_profile *profiles, size_t profile_count,
                                        const struct sched_queue *queue)
{
    struct sched_metrics *m = mem_zalloc(sizeof *m + profile_count * sizeof m->attempts[0]);
    if (!m)
        return NULL;
    m->profiles = profiles;
    m->profile_count = profile_count;
    m->queue = queue;
    return m;
}

void sched_metrics_algorithm(struct sched_metrics *m, const struct sched_item *it, int64_t now_ns)
{
    histogram_observe_ns(&m->algorithm, &algorithm_duration, now_ns - it->attempt_ns);
}

void sched_metrics_attempt(struct sched_metrics *m, const struct sched_item *it,
                           enum sched_result result, int64_t now_ns)
{
    histogram_observe_ns(&m->attempts[it->profile - m->profiles][result], &attempt_duration,
                         now_ns - it->attempt_ns);
    if (result != SCHED_RESULT_SCHEDULED)
        return;
    const size_t label = it->failures < ATTEMPT_LABELS ? it->failures : ATTEMPT_LABELS - 1;
    histogram_observe(&m->pod_attempts, &pod_attempts, it->failures + 1);
    histogram_observe_ns(&m->pod_durations[label], &pod_duration, now_ns - it->first_attempt_ns);
}

void sched_metrics_preemption(struct sched_metrics *m, size_t victims)
{
    m->preemptions++;
    if (victims)
        histogram_observe(&m->victims, &preemption_victims, (double)victims);
}

/* ---- text ---- */

static void write_attempts(const struct sched_metrics *m, const struct metric_spec *spec,
                           struct buf *out)
{
    static const char *const results[] = {[SCHED_RESULT_SCHEDULED] = "scheduled",
                                          [SCHED_RESULT_UNSCHEDULABLE] = "unschedulable",
                                          [SCHED_RESULT_ERROR] = "error"};
    metrics_write_head(out, spec);
    for (size_t p = 0; p < m->profile_count; p++)
        for (size_t r = 0; r < SCHED_RESULTS; r++) {
            const struct str labels[] = {str_of(m->profiles[p].name), str_of(results[r])};
            if (spec->type == METRIC_HISTOGRAM)
                metrics_write_histogram(out, spec, labels, &m->attempts[p][r]);
            else
                metrics_write_value(out, spec, labels, (double)histogram_count(&m->attempts[p][r]));
        }
}

static void write_pod_durations(const struct sched_metrics *m, struct buf *out)
{
    metrics_write_head(out, &pod_duration);
    for (size_t i = 0; i < ATTEMPT_LABELS; i++) {
        char label[8];
        STR_MUST_FORMAT(label, sizeof label, "%zu%s", i + 1, i + 1 == ATTEMPT_LABELS ? "+" : "");
        if (i == 0 || histogram_count(&m->pod_durations[i]))
            metrics_write_histogram(out, &pod_duration, (struct str[]){str_of(label)},
                                    &m->pod_durations[i]);
    }
}

static void write_gauge(struct buf *out, const struct metric_spec *spec, const char *label,
                        size_t value)
{
    metrics_write_value(out, spec, (struct str[]){str_of(label)}, (double)value);
}

static size_t length_of(const struct list *list)
{
    size_t count = 0;
    for (const struct list *at = list->next; at != list; at = at->next)
        count++;
    return count;
}

static void write_queue(const struct sched_metrics *m, struct buf *out)
{
    const struct sched_queue *q = m->queue;
    const struct sched_item *it;
    size_t gated = 0;
    LIST_EACH (it, &q->aside, link) {
        gated += it->wait == SCHED_GATED;
    }
    metrics_write_head(out, &pending_pods);
    write_gauge(out, &pending_pods, "active", q->active.count);
    write_gauge(out, &pending_pods, "backoff", q->backoff.count + q->errors.count);
    write_gauge(out, &pending_pods, "gated", gated);
    write_gauge(out, &pending_pods, "unschedulable", length_of(&q->unschedulable));

    metrics_write_head(out, &unschedulable_pods);
    for (const struct sched_profile *p = m->profiles; p < m->profiles + m->profile_count; p++)
        for (size_t i = 0; i < p->count; i++) {
            const struct sched_plugin *plugin = p->at[i].plugin;
            const struct str labels[] = {str_of(plugin->name), str_of(p->name)};
            if (plugin->filter)
                metrics_write_value(out, &unschedulable_pods, labels,
                                    (double)sched_queue_refused_by(q, p, plugin));
        }
}

static void write_histogram(struct buf *out, const struct metric_spec *spec,
                            const struct histogram *h)
{
    metrics_write_head(out, spec);
    metrics_write_histogram(out, spec, NULL, h);
}

void sched_metrics_write(const struct sched_metrics *m, struct buf *out)
{
    const struct sched_state *state = m->queue->state;
    write_attempts(m, &attempts_total, out);
    write_attempts(m, &attempt_duration, out);
    write_histogram(out, &algorithm_duration, &m->algorithm);
    write_pod_durations(m, out);
    write_histogram(out, &pod_attempts, &m->pod_attempts);
    metrics_write_single(out, &preemptions_total, (double)m->preemptions);
    write_histogram(out, &preemption_victims, &m->victims);
    write_queue(m, out);
    metrics_write_head(out, &cache_size);
    write_gauge(out, &cache_size, "assumed_pods", length_of(&state->assumed));
    write_gauge(out, &cache_size, "nodes", state->known_count);
    write_gauge(out, &cache_size, "pods", state->placed.count);
}
