/* See latency.h. */
#include "cmd/main/control/latency.h"

#include <string.h>

#include "controlplane/api/metrics.h"
#include "controlplane/api/problems.h"
#include "controlplane/store/replica_status.h"
#include "lib/base/log.h"
#include "lib/loop/busy_time.h"

enum {
    CHECK_MS = 5000,
    SAMPLE_SYNCS = 4,
    SLOW_SYNC_MS = 250,
    SLOW_ROUND_TRIP_MS = 150,
    FOLLOWER_STUCK_MS = 45 * 1000,
    STALL_MS = 1000,
    STALL_LOG_INTERVAL_MS = 60 * 1000,
    ELECTION_WINDOW_MINUTES = 15,
};

static const double seconds[DISK_SYNC_BUCKETS + 1] = {0.001, 0.002, 0.004, 0.008, 0.016,
                                                      0.032, 0.064, 0.128, 0.256, 0.512,
                                                      1.024, 2.048, 4.096, 8.192, 0};
static const struct metric_spec sync_spec = {"etcd_disk_wal_fsync_duration_seconds",
                                             "Duration of the store's fsync calls in seconds.",
                                             METRIC_HISTOGRAM, NULL, seconds};
static const struct metric_spec busy_spec = {
    "keelson_loop_busy_seconds",
    "Time that the control plane's event loop worked between two waits, in seconds.",
    METRIC_HISTOGRAM, NULL, seconds};

static void observe_busy(void *ctx, int64_t busy_ns)
{
    struct latency *l = ctx;
    histogram_observe_ns(&l->busy, &busy_spec, busy_ns);
    const bool logged = loop_now_ms(l->loop) < l->next_stall_log_ms;
    if (busy_ns / 1000000 < (logged ? l->logged_stall_ms : 0) + STALL_MS)
        return;
    l->logged_stall_ms = busy_ns / 1000000;
    l->next_stall_log_ms = loop_now_ms(l->loop) + STALL_LOG_INTERVAL_MS;
    log_warn("the API stalled for %.1f s: check that this node has enough CPU and memory",
             (double)busy_ns / 1e9);
}

static void write_value(struct buf *out, enum metric_type type, const char *name, const char *help,
                        uint64_t value)
{
    metrics_write_single(out, &(struct metric_spec){name, help, type, NULL, NULL}, (double)value);
}

static void write_metrics(void *ctx, struct buf *out)
{
    const struct latency *l = ctx;
    metrics_write_head(out, &busy_spec);
    metrics_write_histogram(out, &busy_spec, NULL, &l->busy);
    if (!l->peers)
        return;
    const struct replica_status s = replica_status(l->store);
    struct histogram syncs = {.sum = (double)s.disk.total_ns / 1e9};
    memcpy(syncs.counts, s.disk.buckets, sizeof s.disk.buckets);
    metrics_write_head(out, &sync_spec);
    metrics_write_histogram(out, &sync_spec, NULL, &syncs);
    write_value(out, METRIC_GAUGE, "etcd_server_has_leader", "1 if this member knows a leader.",
                store_leader(l->store) != 0);
    write_value(out, METRIC_GAUGE, "etcd_server_is_leader", "1 if this member is the leader.",
                store_leading(l->store));
    write_value(out, METRIC_COUNTER, "etcd_server_leader_changes_seen_total",
                "Elections whose winner this member has seen.", s.leader_changes);
    write_value(out, METRIC_GAUGE, "etcd_server_proposals_committed_total",
                "Index of the last committed log entry.", s.committed);
    write_value(out, METRIC_GAUGE, "etcd_server_proposals_applied_total",
                "Index of the last applied log entry.", store_applied(l->store));
    write_value(out, METRIC_GAUGE, "etcd_server_proposals_pending",
                "Writes of this member that are not applied yet.", s.commands_pending);
    write_value(out, METRIC_COUNTER, "etcd_server_proposals_failed_total",
                "Writes of this member that timed out or found no leader.", s.commands_failed);
    peers_write_metrics(l->peers, out);
}

/* A new report is a write, so a figure stands until it is off by a factor of two. */
static bool update_figure(int64_t *reported_ms, int64_t ms, int64_t slow_ms)
{
    if (*reported_ms ? ms > *reported_ms / 2 && ms < *reported_ms * 2 : ms < slow_ms)
        return false;
    *reported_ms = ms < slow_ms ? 0 : ms;
    return true;
}

static void check_disk(struct latency *l)
{
    if (replica_disk_stuck(l->store))
        api_problem_set(
            l->api, "disk-stuck", API_PROBLEM,
            "the store's disk has completed no write for over %d s: check or replace it",
            REPLICA_DISK_STUCK_MS / 1000);
    else
        api_problem_clear(l->api, "disk-stuck");
    const struct disk_stats now = replica_status(l->store).disk;
    const int64_t syncs = (int64_t)(now.syncs - l->disk.syncs);
    if (syncs < (l->sync_ms ? 1 : SAMPLE_SYNCS))
        return;
    const int64_t mean_ms = (now.total_ns - l->disk.total_ns) / syncs / 1000000;
    l->disk = now;
    if (!update_figure(&l->sync_ms, mean_ms, SLOW_SYNC_MS))
        return;
    if (l->sync_ms)
        api_problem_set(l->api, "disk-slow", API_WARNING,
                        "the store's disk is slow: fsync takes about %lld ms, and every write "
                        "waits for it. Move other load off the disk, or use a faster one",
                        (long long)l->sync_ms);
    else
        api_problem_clear(l->api, "disk-slow");
}

static void check_links(struct latency *l)
{
    const struct raft_members *members = store_members(l->store);
    const char *address = "";
    int64_t max_ms = 0;
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++) {
        const int64_t ms = peers_round_trip_ms(l->peers, m->id);
        if (ms > max_ms) {
            max_ms = ms;
            address = m->address;
        }
    }
    if (!update_figure(&l->round_trip_ms, max_ms, SLOW_ROUND_TRIP_MS))
        return;
    if (l->round_trip_ms)
        api_problem_set(l->api, "link-slow", API_WARNING,
                        "the link to the member at %s is slow: a round trip takes about %lld ms. "
                        "Check the network between them, and the load of both",
                        address, (long long)max_ms);
    else
        api_problem_clear(l->api, "link-slow");
}

/* A member whose disk is stuck may be unable to publish that. */
static void check_followers(struct latency *l)
{
    const struct raft_members *members = store_members(l->store);
    const int64_t now_ms = loop_now_ms(l->loop);
    const char *stuck = NULL;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *m = &members->at[i];
        struct latency_follower *f = &l->followers[i];
        const uint64_t match = store_member_match(l->store, m->id);
        const bool awaited = store_leading(l->store) && !m->learner &&
                             peers_connected(l->peers, m->id) && match < store_last_index(l->store);
        if (!awaited || f->id != m->id || f->match != match)
            *f = (struct latency_follower){m->id, match, now_ms};
        if (now_ms - f->since_ms >= FOLLOWER_STUCK_MS)
            stuck = m->address;
    }
    if (stuck)
        api_problem_set(l->api, "follower-stuck", API_PROBLEM,
                        "the member at %s is connected, but has confirmed no write for over %d s: "
                        "check its disk and its log",
                        stuck, FOLLOWER_STUCK_MS / 1000);
    else
        api_problem_clear(l->api, "follower-stuck");
}

static void log_leader(const struct latency *l)
{
    const struct raft_members *members = store_members(l->store);
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++)
        if (m->id == store_leader(l->store) && members->count > 1)
            log_info("the leader is the member at %s", m->address);
}

/* The first leader that a member sees after its start is no change. */
static void check_elections(struct latency *l)
{
    const uint64_t changes = replica_status(l->store).leader_changes;
    const int64_t now_ms = loop_now_ms(l->loop);
    if (l->leader_changes < changes)
        log_leader(l);
    while (l->leader_changes < changes)
        l->elected_ms[l->leader_changes++ % LATENCY_FREQUENT_ELECTIONS] = now_ms;
    const int64_t oldest_ms = l->elected_ms[changes % LATENCY_FREQUENT_ELECTIONS];
    if (changes > LATENCY_FREQUENT_ELECTIONS &&
        now_ms - oldest_ms < ELECTION_WINDOW_MINUTES * 60000LL)
        api_problem_set(
            l->api, "elections", API_WARNING,
            "the leader has changed at least %d times in %d minutes. Unless members were "
            "restarted, check their CPU and network, or raise store.election_timeout_ms",
            LATENCY_FREQUENT_ELECTIONS, ELECTION_WINDOW_MINUTES);
    else
        api_problem_clear(l->api, "elections");
}

static void check(void *ctx)
{
    struct latency *l = ctx;
    check_disk(l);
    check_links(l);
    check_followers(l);
    check_elections(l);
    loop_timer_set(l->loop, &l->timer, CHECK_MS);
}

void latency_start(struct latency *l, struct loop *loop, struct api *api, struct store *store,
                   struct peers *peers)
{
    *l = (struct latency){.loop = loop,
                          .api = api,
                          .store = store,
                          .peers = peers,
                          .collector = {.write = write_metrics, .ctx = l}};
    metrics_add_collector(api_metrics_registry(api), &l->collector);
    loop_observe_busy_time(loop, observe_busy, l);
    loop_timer_init(&l->timer, check, l);
    if (peers)
        loop_timer_set(loop, &l->timer, CHECK_MS);
}

void latency_stop(struct latency *l)
{
    if (!l->loop)
        return;
    list_remove(&l->collector.link);
    loop_observe_busy_time(l->loop, NULL, NULL);
    loop_timer_cancel(l->loop, &l->timer);
}
