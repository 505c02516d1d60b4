/* See usage.h. A sample is taken early in each minute, and soon after a node becomes Ready. */
#include "controlplane/api/metrics/usage.h"

#include "controlplane/api/metrics.h"
#include "controlplane/api/metrics/usage_sample.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/log.h"
#include "lib/base/metrics.h"
#include "lib/codec/json_lazy.h"

enum {
    MINUTE_MS = 60 * 1000,
    TICK_OFFSET_MS = 500,  /* keeps a tick within its minute while the clock is slewed */
    START_DELAY_MS = 5000, /* stored Nodes look Ready while this machine's kubelet still starts */
    EXTRA_DELAY_MS = 2000,
    EXTRA_ATTEMPTS = 5, /* a Ready node's port may not be serving yet */
    EXTRA_MAX_NODES = 100,
};

struct usage {
    struct api *api;
    struct usage_history *history;
    struct usage_recent recent;
    struct usage_sample *latest;
    struct api_request *sampling;
    size_t repeats; /* minutes for which `latest` still stands */
    unsigned extra_attempts;
    struct loop_timer tick, extra;
    struct store_watch *nodes;
    struct metrics_collector metrics;
};

/* Uses the current time, since a tick may have recorded a later minute than the sample's start. */
static void record(struct usage *u)
{
    const int64_t time_s = api_now_us(u->api) / 1000000;
    if (u->latest && u->latest->measured_nodes)
        usage_history_add(u->history, (uint32_t)(time_s / USAGE_MINUTE_S),
                          buf_str(&u->latest->rows));
}

static void on_sample(void *ctx, struct usage_sample *sample)
{
    struct usage *u = ctx;
    if (sample && sample->excess_rows && !(u->latest && u->latest->excess_rows))
        log_warn("usage history: only the %d most expensive nodes and namespaces are recorded; "
                 "the rest is summed as " USAGE_OTHER,
                 USAGE_RECORD_ROWS);
    usage_sample_free(u->latest);
    u->latest = sample;
    u->sampling = NULL;
    u->repeats = 0;
    if (!sample) {
        log_warn("usage history: out of memory; this minute is not recorded");
        return;
    }
    record(u);
    const size_t by_nodes = sample->nodes / USAGE_NODES_PER_MINUTE,
                 by_pods = sample->pods / USAGE_PODS_PER_MINUTE;
    u->repeats = by_nodes > by_pods ? by_nodes : by_pods;
    if (loop_timer_armed(&u->extra))
        return;
    if (sample->measured_nodes == sample->queried_nodes || sample->nodes > EXTRA_MAX_NODES)
        u->extra_attempts = 0;
    if (u->extra_attempts)
        loop_timer_set(u->api->loop, &u->extra, EXTRA_DELAY_MS);
}

static void start_sample(struct usage *u)
{
    if (u->api->front &&
        !(u->sampling = usage_sample_take(u->api, u->latest, &u->recent, on_sample, u)))
        on_sample(u, NULL);
}

static void schedule_tick(struct usage *u)
{
    loop_timer_set(u->api->loop, &u->tick,
                   MINUTE_MS - api_now_us(u->api) / 1000 % MINUTE_MS + TICK_OFFSET_MS);
}

static void on_tick(void *ctx)
{
    struct usage *u = ctx;
    schedule_tick(u);
    if (u->sampling || u->repeats) {
        u->repeats -= u->repeats > 0;
        record(u);
    } else {
        start_sample(u);
    }
}

static void on_extra(void *ctx)
{
    struct usage *u = ctx;
    if (u->sampling) {
        loop_timer_set(u->api->loop, &u->extra, EXTRA_DELAY_MS);
        return;
    }
    u->extra_attempts--;
    start_sample(u);
}

static void sample_soon(struct usage *u, int delay_ms)
{
    u->extra_attempts = EXTRA_ATTEMPTS;
    if (!loop_timer_armed(&u->extra))
        loop_timer_set(u->api->loop, &u->extra, delay_ms);
}

static bool can_report(const struct store_value *v)
{
    CLEANUP_ARENA struct arena a;
    struct json *node;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return v && json_parse_lazily(&a, store_value_bytes(v), &node) == 0 &&
           usage_node_can_report(node);
}

static void on_node(void *ctx, const struct store_event *e)
{
    struct usage *u = ctx;
    if ((!u->latest || u->latest->nodes <= EXTRA_MAX_NODES) && !can_report(e->previous) &&
        can_report(e->value))
        sample_soon(u, EXTRA_DELAY_MS);
}

static void write_metrics(void *ctx, struct buf *out)
{
    static const struct metric_spec failed = {
        .name = "keelson_usage_history_failed",
        .help = "Whether this API server cannot record usage samples.",
        .type = METRIC_GAUGE};
    const struct usage *u = ctx;
    metrics_write_single(out, &failed, usage_history_failure(u->history) != NULL);
}

int usage_start(struct api *api, struct usage_directory directory)
{
    struct usage *u = api->usage = mem_zalloc(sizeof *u);
    if (!u)
        return -E_NOMEM;
    u->api = api;
    u->metrics = (struct metrics_collector){.write = write_metrics, .ctx = u};
    metrics_add_collector(api_metrics_registry(api), &u->metrics);
    loop_timer_init(&u->tick, on_tick, u);
    loop_timer_init(&u->extra, on_extra, u);
    schedule_tick(u);
    sample_soon(u, START_DELAY_MS);
    int rc = usage_history_new(api->loop, directory, &u->history);
    if (rc == 0)
        rc = store_watch_new(api->store, STR("/core/nodes/"), store_revision(api->store), on_node,
                             u, &u->nodes);
    if (rc < 0)
        usage_free(api);
    return rc;
}

void usage_free(struct api *api)
{
    struct usage *u = api->usage;
    if (!u)
        return;
    if (u->nodes)
        store_watch_free(u->nodes);
    list_remove(&u->metrics.link);
    loop_timer_cancel(api->loop, &u->tick);
    loop_timer_cancel(api->loop, &u->extra);
    usage_history_free(u->history);
    usage_sample_free(u->latest);
    usage_recent_done(&u->recent);
    mem_free(u);
    api->usage = NULL;
}

#define TURNED_OFF "usage history is turned off on %s: set monitoring.history to true"

const struct usage_sample *usage_latest(struct api_request *r)
{
    const struct usage *u = r->api->usage;
    if (!u) {
        request_warn(r, TURNED_OFF, r->api->node_name);
        return NULL;
    }
    if (usage_history_failure(u->history))
        request_warn(r, "usage history on %s: %s", r->api->node_name,
                     usage_history_failure(u->history));
    if (u->latest && u->latest->measured_nodes < u->latest->queried_nodes)
        request_warn(r,
                     "%zu Ready node(s) did not report usage to %s: check that it can reach their "
                     "kubelet port",
                     u->latest->queried_nodes - u->latest->measured_nodes, r->api->node_name);
    return u->latest;
}

const struct usage_recent *usage_recent_of(const struct api *api)
{
    return api->usage ? &api->usage->recent : NULL;
}

static void on_read(void *ctx, const struct usage_result *result, const struct err *err)
{
    struct usage_request *u = ctx;
    struct api_request *r = u->scan->request;
    if (!result) {
        request_enter(r);
        fail_status(r, 503, "ServiceUnavailable", NULL, "usage history on %s: %s",
                    r->api->node_name, err->text);
        request_leave(r);
        return;
    }
    usage_latest(r);
    if (result->damaged[0])
        request_warn(r, "usage history on %s has a gap: the file %s is damaged", r->api->node_name,
                     result->damaged);
    if (result->limited)
        request_warn(r,
                     "usage history has only the %d most expensive nodes and namespaces of each "
                     "period; the costs of the rest are in " USAGE_OTHER,
                     USAGE_RECORD_ROWS);
    u->take(u->scan, result);
}

void usage_request_start(struct usage_request *u, struct str window)
{
    struct api_request *r = u->scan->request;
    struct err err = {0};
    if (!r->api->usage) {
        fail_bad_request(r, TURNED_OFF, r->api->node_name);
    } else if (usage_window_parse(window, api_now_us(r->api) / 1000000, &u->read.query.window,
                                  &err) < 0) {
        fail_bad_request(r, "%s", err.text);
    } else {
        u->read.done = on_read;
        u->read.ctx = u;
        usage_history_read(r->api->usage->history, &u->read);
    }
}

void usage_request_done(struct usage_request *u)
{
    if (u->read.done)
        usage_history_cancel(u->scan->request->api->usage->history, &u->read);
}
