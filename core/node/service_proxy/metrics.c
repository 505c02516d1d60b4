/* See metrics.h. */
#include "node/service_proxy/metrics.h"

#define SYNC "kubeproxy_sync_proxy_rules_"

static const double sync_seconds[] = {0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064,  0.128,
                                      0.256, 0.512, 1.024, 2.048, 4.096, 8.192, 16.384, 0};
/* A subset of kube-proxy's 80 bounds, after two that are below its first. */
static const double programming_seconds[] = {0.025, 0.1, 0.25, 0.5, 1,  2,  3,   4,   5,   10,
                                             15,    20,  30,   45,  60, 90, 120, 180, 300, 0};

static const struct metric_spec
    all_syncs = {SYNC "duration_seconds", "Duration of a sync of the Service rules.",
                 METRIC_HISTOGRAM, NULL, sync_seconds},
    full_syncs = {"kubeproxy_sync_full_proxy_rules_duration_seconds",
                  "Duration of a sync of all rules.", METRIC_HISTOGRAM, NULL, sync_seconds},
    partial_syncs = {"kubeproxy_sync_partial_proxy_rules_duration_seconds",
                     "Duration of a sync of the changed rules.", METRIC_HISTOGRAM, NULL,
                     sync_seconds},
    programming = {"kubeproxy_network_programming_duration_seconds",
                   "Time from the node seeing an EndpointSlice change until the kernel has it.",
                   METRIC_HISTOGRAM, NULL, programming_seconds};

void proxy_metrics_queued(struct proxy_metrics *m)
{
    m->queued_ns = loop_realtime_ns(m->loop);
}

static void arrivals_add(struct proxy_arrivals *a, int64_t at_ns, uint64_t changes)
{
    if (a->count == PROXY_ARRIVALS || (a->count && a->at[a->count - 1].at_ns == at_ns)) {
        a->at[a->count - 1].changes += changes;
        return;
    }
    a->at[a->count].at_ns = at_ns;
    a->at[a->count++].changes = changes;
}

void proxy_metrics_changed(struct proxy_metrics *m, enum proxy_change what)
{
    m->changes[what]++;
    m->pending[what]++;
    if (what == PROXY_ENDPOINTS_CHANGE && m->synced_ns) /* the first list is no change */
        arrivals_add(&m->waiting, loop_now_ns(m->loop), 1);
}

void proxy_metrics_begin(struct proxy_metrics *m)
{
    for (size_t i = 0; i < m->waiting.count; i++)
        arrivals_add(&m->syncing, m->waiting.at[i].at_ns, m->waiting.at[i].changes);
    m->waiting.count = 0;
    m->pending[PROXY_SERVICE_CHANGE] = m->pending[PROXY_ENDPOINTS_CHANGE] = 0;
    m->began_ns = loop_realtime_ns(m->loop);
}

void proxy_metrics_end(struct proxy_metrics *m, bool full, bool failed)
{
    const int64_t now_ns = loop_realtime_ns(m->loop);
    histogram_observe_ns(&m->all, &all_syncs, now_ns - m->began_ns);
    histogram_observe_ns(full ? &m->full : &m->partial, &all_syncs, now_ns - m->began_ns);
    m->failures += failed;
    if (failed)
        return;
    m->synced_ns = now_ns;
    for (size_t i = 0; i < m->syncing.count; i++)
        for (uint64_t n = m->syncing.at[i].changes; n; n--)
            histogram_observe_ns(&m->programming, &programming,
                                 loop_now_ns(m->loop) - m->syncing.at[i].at_ns);
    m->syncing.count = 0;
}

static void write_histogram(struct buf *out, const struct metric_spec *spec,
                            const struct histogram *h)
{
    metrics_write_head(out, spec);
    metrics_write_histogram(out, spec, NULL, h);
}

static void write_value(struct buf *out, enum metric_type type, const char *name, const char *help,
                        double value)
{
    metrics_write_single(out, &(struct metric_spec){name, help, type, NULL, NULL}, value);
}

void proxy_metrics_write(const struct proxy_metrics *m, struct buf *out)
{
    write_histogram(out, &all_syncs, &m->all);
    write_histogram(out, &full_syncs, &m->full);
    write_histogram(out, &partial_syncs, &m->partial);
    write_histogram(out, &programming, &m->programming);
    write_value(out, METRIC_GAUGE, SYNC "last_timestamp_seconds",
                "Time of the last successful sync.", (double)m->synced_ns / 1e9);
    write_value(out, METRIC_GAUGE, SYNC "last_queued_timestamp_seconds",
                "Time of the last request for a sync.", (double)m->queued_ns / 1e9);
    write_value(out, METRIC_COUNTER, SYNC "service_changes_total", "Number of Service changes.",
                (double)m->changes[PROXY_SERVICE_CHANGE]);
    write_value(out, METRIC_GAUGE, SYNC "service_changes_pending",
                "Number of Service changes that wait for a sync.",
                (double)m->pending[PROXY_SERVICE_CHANGE]);
    write_value(out, METRIC_COUNTER, SYNC "endpoint_changes_total",
                "Number of EndpointSlice changes.", (double)m->changes[PROXY_ENDPOINTS_CHANGE]);
    write_value(out, METRIC_GAUGE, SYNC "endpoint_changes_pending",
                "Number of EndpointSlice changes that wait for a sync.",
                (double)m->pending[PROXY_ENDPOINTS_CHANGE]);
    write_value(out, METRIC_COUNTER, SYNC "nftables_sync_failures_total", "Number of failed syncs.",
                (double)m->failures);
}
