/* See stop.h. Steps 1 and 2 are the state PRE_STOP, and steps 3 and 4 are STOPPING. */
#include "node/kubelet/containers/stop.h"

#include <signal.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/seconds.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/lifecycle.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/status/events.h"

enum {
    MIN_POD_GRACE_MS = 1000,
    MIN_SIGNAL_GRACE_MS = 2 * 1000,
    SIGNAL_AGAIN_MS = 500,
    KILL_AGAIN_MS = 5 * 1000,
    KILLS_BEFORE_EVENT = 2,
    KILLS_PER_EVENT = 12,
};

static const struct {
    enum stop_outcome outcome;
    const char *cause; /* NULL: it lies outside the container, and the caller resumes the stop */
    const char *probe; /* which may have its own grace period */
} reasons[STOP_REASONS] = {
    [STOP_POD] = {STOP_AS_FAILURE},
    [STOP_LIVENESS_PROBE] = {STOP_AS_FAILURE, "failed liveness probe", "livenessProbe"},
    [STOP_STARTUP_PROBE] = {STOP_AS_FAILURE, "failed startup probe", "startupProbe"},
    [STOP_POST_START_HOOK] = {STOP_BY_EXIT_CODE, "failed postStart hook"},
    [STOP_IMAGE_CHANGED] = {STOP_AND_RESTART, "definition changed, will be restarted"},
    [STOP_RESIZE] = {STOP_AND_RESTART, "resize requires restart"},
    [STOP_RESTART_ALL] = {STOP_AND_RESTART},
    [STOP_CRI] = {STOP_BY_EXIT_CODE},
    [STOP_SUSPEND] = {STOP_AND_RESTART},
};

static void signal_sent(void *ctx, const struct runtime_result *r)
{
    struct pod *p = ctx;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND)
        log_warn("pod %s/%s: signalling a container: %s", p->namespace, p->name, r->message);
    pod_unref(p);
}

static void send_signal(struct container *c, const char *id, int signal, enum stop_reason reason)
{
    struct runtime *rt = c->pod->node->runtime;
    pod_ref(c->pod);
    rt->ops->container_kill(rt->self, id, signal, (uint8_t)reason, signal_sent, c->pod);
}

static void stop_signal_sent(void *ctx, const struct runtime_result *r)
{
    struct container *c = ctx;
    if (r->rc < 0 && r->rc != -E_NOT_FOUND && c->state == CONTAINER_STOPPING && !c->stop.kills) {
        c->stop.signal_failed = true;
        loop_timer_set(c->pod->node->loop, &c->stop.timer, SIGNAL_AGAIN_MS);
    }
    signal_sent(c->pod, r);
}

static void send_stop_signal(struct container *c)
{
    struct runtime *rt = c->pod->node->runtime;
    c->stop.signal_failed = false;
    pod_ref(c->pod);
    rt->ops->container_kill(rt->self, c->now.id, c->stop_signal ? c->stop_signal : SIGTERM,
                            (uint8_t)c->now.stop_reason, stop_signal_sent, c);
}

static void kill_now(struct container *c)
{
    if (c->stop.kills++ % KILLS_PER_EVENT == KILLS_BEFORE_EVENT)
        events_pod(c->pod, c, "Warning", "FailedKillPod",
                   "Container %s does not exit after SIGKILL; it may wait for a volume that does "
                   "not respond",
                   c->name);
    loop_timer_set(c->pod->node->loop, &c->stop.timer, KILL_AGAIN_MS);
    send_signal(c, c->now.id, SIGKILL, c->now.stop_reason);
}

/* Takes the step that is due, and sets the timer for the next. */
static void advance(void *ctx)
{
    struct container *c = ctx;
    struct loop *loop = c->pod->node->loop;
    const int64_t now_ms = loop_now_ms(loop), left_ms = c->stop.deadline_ms - now_ms;
    const bool signal_due = c->state == CONTAINER_PRE_STOP;
    if (signal_due && left_ms > 0 && (c->hook || c->stop.waits_for_others)) {
        loop_timer_set(loop, &c->stop.timer, left_ms);
        return;
    }
    if (signal_due) {
        lifecycle_cancel(c);
        container_enter(c, CONTAINER_STOPPING);
        c->stop.signalled_ms = now_ms;
        pod_wake(c->pod);
    }
    const int64_t min_ms =
        c->now.stop_reason == STOP_CRI ? 0 : c->stop.signalled_ms + MIN_SIGNAL_GRACE_MS - now_ms;
    if (left_ms <= 0 && min_ms <= 0) {
        kill_now(c);
        return;
    }
    loop_timer_set(loop, &c->stop.timer, left_ms > min_ms ? left_ms : min_ms);
    if (signal_due || c->stop.signal_failed)
        send_stop_signal(c);
}

static void begin(struct container *c, enum stop_reason reason, bool run_hook)
{
    if (reasons[reason].cause)
        events_pod(c->pod, c, "Normal", "Killing", "Container %s %s", c->name,
                   reasons[reason].cause);
    else
        events_pod(c->pod, c, "Normal", "Killing", "Stopping container %s", c->name);
    c->now.stop_reason = reason;
    c->stop.deadline_ms = INT64_MAX;
    c->stop.kills = 0;
    probes_hold(c);
    lifecycle_cancel(c);
    container_enter(c, CONTAINER_PRE_STOP);
    if (run_hook) {
        send_signal(c, c->now.id, 0, reason); /* the hook may make it exit */
        lifecycle_pre_stop(c);
    }
}

void stop_init(struct container *c)
{
    loop_timer_init(&c->stop.timer, advance, c);
}

void stop_container_within(struct container *c, enum stop_reason reason, int64_t grace_ms,
                           bool waits_for_others)
{
    if (reason == STOP_POD && grace_ms < MIN_POD_GRACE_MS)
        grace_ms = MIN_POD_GRACE_MS;
    if (container_running(c))
        begin(c, reason, grace_ms > 0);
    if ((c->state != CONTAINER_PRE_STOP && c->state != CONTAINER_STOPPING) || c->stop.kills)
        return;
    const int64_t deadline_ms = loop_now_ms(c->pod->node->loop) + grace_ms;
    if (deadline_ms < c->stop.deadline_ms)
        c->stop.deadline_ms = deadline_ms;
    c->stop.waits_for_others = waits_for_others;
    advance(c);
}

void stop_container(struct container *c, enum stop_reason reason)
{
    static const char field[] = "terminationGracePeriodSeconds";
    if (!container_running(c))
        return;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(c->pod, &a), "spec");
    const char *probe = reasons[reason].probe;
    int64_t grace_s = json_path_i64(spec, field, 30);
    if (probe)
        grace_s = json_path_i64(json_get(container_spec(spec, c), probe), field, grace_s);
    stop_container_within(c, reason, 1000 * seconds_clamp(grace_s), false);
}

void stop_resume(struct container *c)
{
    if (reasons[c->now.stop_reason].cause)
        stop_container(c, c->now.stop_reason);
}

void stop_hook_done(struct container *c)
{
    advance(c);
}

enum stop_outcome stop_outcome(const struct container *c)
{
    return reasons[c->now.stop_reason].outcome;
}

void stop_stray_run(struct container *c, const char *id)
{
    send_signal(c, id, SIGKILL, STOP_NONE);
}
