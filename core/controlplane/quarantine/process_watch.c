/* See process_watch.h. */
#include "controlplane/quarantine/process_watch.h"

#include <stdlib.h>

#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/problems.h"
#include "controlplane/external_etcd/mirror.h"
#include "controlplane/quarantine/vip_failover.h"
#include "controlplane/store/followers.h"
#include "kube/health/processes.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/ipc/machine_report.h"
#include "lib/loop/liveness.h"

enum { RECENT_FAILURE_S = 60, CRASH_LOOP_RESTARTS = 5 };

struct process_watch {
    struct role_env *env;
    struct api *api;
    struct store *store;
    void *mirror;
    struct machine_report_watch reports;
    struct loop_timer expiry, tick;
    uint32_t failed;       /* 1 << role_id: its failures are published */
    enum role_id obstacle; /* to serving at the virtual IP address */
    struct vip_failover failover;
};

static void publish(struct process_watch *w, const struct process_report *p)
{
    const enum role_id id = machine_report_role(p);
    const char *stall = health_process_stall(p->state);
    const int64_t age_s = loop_realtime_ns(w->env->loop) / 1000000000 - (int64_t)p->last_error_s;
    const bool recent = llabs(age_s) < RECENT_FAILURE_S;
    char key[32], time[TIME_TEXT];
    if (!id || (w->env->start.with_node && id != ROLE_NODE))
        return;
    if (!w->env->start.with_node &&
        (p->was_stuck || (str_is(p->state, "restarting") && p->restarts >= CRASH_LOOP_RESTARTS)))
        w->failed |= 1U << id;
    STR_MUST_FORMAT(key, sizeof key, "process/%s", role_get(id)->name);
    if (stall) {
        api_problem_set(w->api, key, API_PROBLEM, "the process %s %s", role_get(id)->name, stall);
    } else if (w->failed >> id & 1) {
        time_format((int64_t)p->last_error_s * 1000000, time);
        api_problem_set(w->api, key, recent ? API_PROBLEM : API_WARNING,
                        "the process %s failed at %s (%llu restarts): " STR_FMT, role_get(id)->name,
                        time, (unsigned long long)p->restarts, STR_ARG(p->last_error));
        if (recent)
            loop_timer_set(w->env->loop, &w->expiry, LIVENESS_TICK_MS);
    } else {
        api_problem_clear(w->api, key);
    }
}

/* Of the members that Raft knows, those that could lead now. */
static size_t list_candidates(struct process_watch *w, struct vip_candidate *ret_candidates)
{
    const struct raft_members *members = store_members(w->store);
    size_t count = 0;
    for (const struct raft_member *m = members->at; m < members->at + members->count; m++)
        if (!m->learner && follower_caught_up(w->store, m->id))
            ret_candidates[count++] =
                (struct vip_candidate){m->id, problem_reports_serving(w->api, m->id)};
    return count;
}

static bool hand_over(struct process_watch *w)
{
    struct vip_candidate candidates[RAFT_NODES_MAX];
    if (w->mirror) {
        if (!problem_reports_others_may_serve(w->api))
            return false;
        mirror_step_down(w->mirror);
        return true;
    }
    const uint64_t to =
        vip_failover_choose(&w->failover, candidates, list_candidates(w, candidates));
    return to && store_transfer(w->store, to) == 0;
}

static void tick(void *ctx)
{
    struct process_watch *w = ctx;
    if (vip_failover_tick(&w->failover, !w->obstacle) && store_leading(w->store) && hand_over(w)) {
        vip_failover_attempted(&w->failover);
        log_warn("handing over leadership and the virtual IP, because the process %s does not work",
                 role_get(w->obstacle)->name);
    }
    problem_reports_set_serving(w->api, vip_failover_serving(&w->failover));
    if (w->failover.failing_ticks)
        loop_timer_set(w->env->loop, &w->tick, VIP_FAILOVER_TICK_MS);
}

static void reported(void *ctx, const struct machine_report *report)
{
    struct process_watch *w = ctx;
    char key[32];
    uint32_t listed = 0;
    for (size_t i = 0; i < report->process_count; i++) {
        publish(w, &report->processes[i]);
        listed |= 1U << machine_report_role(&report->processes[i]);
    }
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        STR_MUST_FORMAT(key, sizeof key, "process/%s", role_get(id)->name);
        if (!(listed >> id & 1))
            api_problem_clear(w->api, key);
    }
    w->obstacle = vip_failover_obstacle(report);
    if (w->env->start.network.virtual_addr.family && !loop_timer_armed(&w->tick))
        tick(w);
}

static void expire(void *reports)
{
    machine_report_repeat(reports);
}

int process_watch_new(struct role_env *env, struct api *api, struct store *store, void *mirror,
                      struct process_watch **ret_watch, struct err *err)
{
    struct process_watch *w = mem_alloc(sizeof *w);
    if (!w)
        return err_set(err, E_NOMEM, "watching the node's processes: out of memory");
    *w = (struct process_watch){.env = env, .api = api, .store = store, .mirror = mirror};
    loop_timer_init(&w->tick, tick, w);
    loop_timer_init(&w->expiry, expire, &w->reports);
    machine_report_watch(&w->reports, env, reported, w);
    *ret_watch = w;
    return 0;
}

void process_watch_free(struct process_watch *w)
{
    if (!w)
        return;
    machine_report_unwatch(&w->reports);
    loop_timer_cancel(w->env->loop, &w->tick);
    loop_timer_cancel(w->env->loop, &w->expiry);
    mem_free(w);
}
