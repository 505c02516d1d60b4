/* See probes.h. A worker for each probe: timer, action, thresholds. */
#include "node/kubelet/probes/probes.h"

#include "lib/base/limits.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/action.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/volumes.h"

enum { AGAIN_MS = 1000 };

static const char *const fields[PROBE_KINDS] = {
    [PROBE_STARTUP] = "startupProbe", [PROBE_LIVENESS] = "livenessProbe", [PROBE_READINESS] = "readinessProbe"};
static const char *const names[PROBE_KINDS] = {
    [PROBE_STARTUP] = "Startup", [PROBE_LIVENESS] = "Liveness", [PROBE_READINESS] = "Readiness"};

struct probe {
    struct container *container;
    enum probe_kind kind;
    bool active;
    bool result;       /* last verdict after thresholds */
    bool last_ok;
    unsigned in_a_row; /* equal results */
    int64_t began_ms;  /* of the action */
    struct loop_timer timer;
    struct action *action;
};

struct probe_status {
    bool started, ready;
};

struct container_probes {
    struct probe workers[PROBE_KINDS];
    struct probe_status status;
    struct probe_status recalled; /* as reported before the kubelet restarted */
    unsigned counts[PROBE_KINDS][PROBE_RESULTS];
};

static void on_timer(void *ctx);

int probes_new(struct container *c)
{
    if (!(c->probes = mem_zalloc(sizeof *c->probes)))
        return -E_NOMEM;
    for (int i = 0; i < PROBE_KINDS; i++) {
        c->probes->workers[i] = (struct probe){.container = c, .kind = (enum probe_kind)i};
        loop_timer_init(&c->probes->workers[i].timer, on_timer, &c->probes->workers[i]);
    }
    return 0;
}

void probes_free(struct container *c)
{
    if (c->probes)
        probes_stop(c);
    mem_free(c->probes);
}

bool probes_started(const struct container *c)
{
    return c->probes->status.started;
}

bool probes_ready(const struct container *c)
{
    return c->probes->status.ready;
}

void probes_set_ready(struct container *c, bool ready)
{
    c->probes->status.ready = ready;
}

unsigned probes_count(const struct container *c, enum probe_kind kind, enum probe_result result)
{
    return c->probes->counts[kind][result];
}

void probes_recall(struct container *c, bool started, bool ready)
{
    c->probes->recalled = (struct probe_status){started, ready};
}

void probes_reset(struct container *c)
{
    c->probes->status = c->probes->recalled = (struct probe_status){0};
}

static void stop_one(struct probe *p)
{
    loop_timer_cancel(p->container->pod->node->loop, &p->timer);
    action_cancel(p->action);
    p->action = NULL;
    p->active = false;
}

void probes_stop(struct container *c)
{
    for (int i = 0; i < PROBE_KINDS; i++)
        stop_one(&c->probes->workers[i]);
    c->probes->status = (struct probe_status){0};
}

void probes_hold(struct container *c)
{
    stop_one(&c->probes->workers[PROBE_STARTUP]);
    stop_one(&c->probes->workers[PROBE_LIVENESS]);
}

/* Nothing restarts in a pod that ends, so nothing is asked that could lead to it. */
static bool ending(const struct pod *p)
{
    return p->state >= POD_STOPPING || p->api_gone || (p->object && p->object->deleting);
}

/* A process is there to be asked, also while it is told to end. */
static bool lives(const struct container *c)
{
    return container_running(c) || c->state == CONTAINER_PRE_STOP || c->state == CONTAINER_STOPPING;
}

/* ---- verdicts ---- */

static void update_ready(struct container *c)
{
    const struct probe *r = &c->probes->workers[PROBE_READINESS];
    c->probes->status.ready =
        c->kind != CONTAINER_INIT && c->probes->status.started && (!r->active || r->result);
    pod_wake(c->pod);
}

static void start_one(struct probe *p, const struct json *container)
{
    const struct json *spec = json_get(container, fields[p->kind]);
    struct node *n = p->container->pod->node;
    if (json_absent(spec) || p->active || (p->kind != PROBE_READINESS && ending(p->container->pod)))
        return;
    *p = (struct probe){.container = p->container, .kind = p->kind, .active = true,
                        .result = p->kind == PROBE_LIVENESS};
    if (p->kind == PROBE_READINESS)
        p->result = p->last_ok = p->container->probes->recalled.ready;
    loop_timer_init(&p->timer, on_timer, p);
    int64_t delay_ms = json_path_i64(spec, "initialDelaySeconds", 0) * 1000;
    int64_t age_ms = (loop_realtime_ns(n->loop) - p->container->now.started_ns) / 1000000;
    if (p->container->probes->recalled.started && p->container->now.started_ns && age_ms > 0) /* no second delay */
        delay_ms = age_ms < delay_ms ? delay_ms - age_ms : 0;
    loop_timer_set(n->loop, &p->timer, delay_ms);
}

/* Liveness and readiness wait for the startup probe. */
static void started(struct container *c, const struct json *container)
{
    c->probes->status.started = true;
    start_one(&c->probes->workers[PROBE_LIVENESS], container);
    start_one(&c->probes->workers[PROBE_READINESS], container);
    update_ready(c);
}

static void verdict(struct probe *p, bool ok, const struct json *container)
{
    struct container *c = p->container;
    const struct json *spec = json_get(container, fields[p->kind]);
    int64_t needed = json_path_i64(spec, ok ? "successThreshold" : "failureThreshold", ok ? 1 : 3);
    p->in_a_row = ok == p->last_ok ? p->in_a_row + 1 : 1;
    p->last_ok = ok;
    if (p->in_a_row < needed)
        return;
    bool before = p->result;
    p->result = ok;
    if (p->kind == PROBE_READINESS) {
        if (before != ok)
            update_ready(c);
    } else if (!ok) {
        p->in_a_row = 0;
        stop_container(c, p->kind == PROBE_LIVENESS ? STOP_LIVENESS_PROBE : STOP_STARTUP_PROBE);
    } else if (p->kind == PROBE_STARTUP) {
        stop_one(p);
        started(c, container);
    }
}

/* ---- rounds ---- */

static void probed(void *ctx, enum action_result result, const char *message)
{
    struct probe *p = ctx;
    struct container *c = p->container;
    struct arena a CLEANUP_ARENA = {0};
    bool ok = result == ACTION_SUCCESS || result == ACTION_WARNING;
    p->action = NULL;
    if (!p->active || !lives(c) || (!ok && volumes_paused_since(c->pod, p->began_ms)))
        return;
    c->probes->counts[p->kind][ok ? PROBE_PASSED : result == ACTION_ERROR ? PROBE_UNKNOWN : PROBE_FAILED]++;
    if (result == ACTION_ERROR) {
        events_pod(c->pod, c, "Warning", "Unhealthy", "%s probe errored and resulted in unknown state: %s",
                   names[p->kind], message);
        return;
    }
    if (result == ACTION_WARNING)
        events_pod(c->pod, c, "Warning", "ProbeWarning", "%s probe warning: %s", names[p->kind], message);
    if (!ok)
        events_pod(c->pod, c, "Warning", "Unhealthy", "%s probe failed: %s", names[p->kind], message);
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(c->pod, &a), "spec");
    const struct json *container = container_spec(spec, c);
    if (container)
        verdict(p, ok, container);
}

static void on_timer(void *ctx)
{
    struct probe *p = ctx;
    struct container *c = p->container;
    struct node *n = c->pod->node;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(c->pod, &a), "spec");
    const struct json *container = container_spec(spec, c);
    const struct json *probe = json_get(container, fields[p->kind]);
    int64_t period_s = json_path_i64(probe, "periodSeconds", 10);
    loop_timer_set(n->loop, &p->timer, probe ? period_s * 1000 : AGAIN_MS);
    if (!probe || p->action || !lives(c) || volumes_paused_since(c->pod, loop_now_ms(n->loop)))
        return;
    p->began_ms = loop_now_ms(n->loop);
    p->action = action_start(c, container, probe, false, json_path_i64(probe, "timeoutSeconds", 1) * 1000, probed, p);
}

void probes_start(struct container *c)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(c->pod, &a), "spec");
    const struct json *container = container_spec(spec, c);
    if (!json_absent(json_get(container, fields[PROBE_STARTUP])) && !c->probes->recalled.started)
        start_one(&c->probes->workers[PROBE_STARTUP], container);
    else
        started(c, container);
}
