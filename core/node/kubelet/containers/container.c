/*
 * The state machine of a container.
 *
 *   IDLE -> PULLING -> CREATING -> [POST_START] -> RUNNING --> PRE_STOP --> STOPPING
 *    ^ ^        |          |            |             |            |           |
 *    | +- PULL_FAILED  CREATE_FAILED    +------ the process ends --+-----------+
 *    |    (back-off)   (again later)                   |
 *    +------ BACKOFF <----- EXITED <---- REAPING <-----+
 *
 * Each run is an instance with an id and an attempt number of its own; the last one is kept until
 * the next but one is made, for its log. Decisions about what runs when are in containers.c.
 */
#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/env_file.h"
#include "node/kubelet/containers/lifecycle.h"
#include "node/kubelet/containers/references.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/op_metrics.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volumes.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>

enum {
    CRASH_FIRST_MS = 10 * 1000,
    CRASH_FORGET_MS = 600 * 1000,
    EXIT_LOST = 137,
};

static void on_timer(void *ctx);

#define FROM(state) (1u << CONTAINER_##state)
#define FROM_ANY    (~0u) /* the runtime's word holds, whatever was thought here */

static const unsigned entered[CONTAINER_STATES] = {
    [CONTAINER_IDLE] = FROM(PULLING) | FROM(PULL_FAILED) | FROM(CREATING) | FROM(CREATE_FAILED) | FROM(EXITED) |
                       FROM(BACKOFF),
    [CONTAINER_PULLING] = FROM(IDLE),
    [CONTAINER_PULL_FAILED] = FROM(PULLING),
    [CONTAINER_CREATING] = FROM(PULLING) | FROM(IDLE),
    [CONTAINER_CREATE_FAILED] = FROM(PULLING) | FROM(CREATING),
    [CONTAINER_POST_START] = FROM(CREATING),
    [CONTAINER_RUNNING] = FROM_ANY,
    [CONTAINER_PRE_STOP] = FROM(POST_START) | FROM(RUNNING),
    [CONTAINER_STOPPING] = FROM(PRE_STOP),
    [CONTAINER_REAPING] = FROM_ANY,
    [CONTAINER_EXITED] = FROM_ANY,
    [CONTAINER_BACKOFF] = FROM(EXITED),
};

void container_enter(struct container *c, enum container_state state)
{
    ASSERT(state < CONTAINER_STATES && entered[state] >> c->state & 1);
    op_metrics_container(c, state);
    c->state = state;
}

struct container *pod_container_new(struct pod *p, const char *name, enum container_kind kind)
{
    struct container *c = mem_alloc(sizeof *c);
    if (!c)
        return NULL;
    *c = (struct container){.pod = p, .kind = kind, .name = mem_strdup(name)};
    loop_timer_init(&c->timer, on_timer, c);
    stop_init(c);
    c->waiting_reason = p->init_count ? "PodInitializing" : "ContainerCreating";
    if (c->name && probes_new(c) == 0 && allocation_container_new(c) == 0)
        return c;
    pod_container_free(c);
    return NULL;
}

void container_instance_clear(struct instance *i)
{
    mem_free(i->message);
    mem_free(i->user);
    *i = (struct instance){0};
}

void pod_container_free(struct container *c)
{
    loop_timer_cancel(c->pod->node->loop, &c->timer);
    probes_free(c);
    loop_timer_cancel(c->pod->node->loop, &c->stop.timer);
    lifecycle_cancel(c);
    container_instance_clear(&c->now);
    container_instance_clear(&c->last);
    mem_free(c->name);
    mem_free(c->waiting_message);
    mem_free(c->image_id);
    mem_free(c->image_name);
    mem_free(c->repo_digest);
    mem_free(c->image_config);
    allocation_container_free(c);
    env_files_free(c);
    mem_free(c);
}

bool container_alive(const struct container *c)
{
    return c->state >= CONTAINER_CREATING && c->state <= CONTAINER_REAPING &&
           c->state != CONTAINER_CREATE_FAILED;
}

bool container_running(const struct container *c)
{
    return c->state == CONTAINER_RUNNING || c->state == CONTAINER_POST_START;
}

bool container_waiting(const struct container *c)
{
    return c->state <= CONTAINER_CREATE_FAILED || c->state == CONTAINER_BACKOFF;
}

void container_wait_reason(struct container *c, const char *reason, const char *fmt, ...)
{
    char text[1024];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    c->waiting_reason = reason;
    node_text_set(&c->waiting_message, text[0] ? text : NULL);
    pod_wake(c->pod);
}

void container_wait_for(struct container *c, enum container_state state, int64_t delay_ms)
{
    container_enter(c, state);
    loop_timer_set(c->pod->node->loop, &c->timer, delay_ms);
    pod_wake(c->pod);
}

/* ---- beginning ---- */

void container_resume(struct container *c)
{
    void (*next)(struct container *c) = c->refreshed;
    if (!next)
        return;
    if (!container_still_wanted(c)) {
        c->refreshed = NULL;
        return;
    }
    const int64_t wait_ms = sources_wait_ms(c->pod);
    if (wait_ms) {
        loop_timer_set(c->pod->node->loop, &c->timer, wait_ms);
    } else if (volumes_are_current(c->pod)) {
        loop_timer_cancel(c->pod->node->loop, &c->timer);
        c->refreshed = NULL;
        next(c);
    }
}

void container_refresh(struct container *c, void (*next)(struct container *c))
{
    if (c->pod->source != POD_SOURCE_API || c->pod->is_probe) { /* it refers to no objects */
        next(c);
        return;
    }
    references_refresh(c);
    c->refreshed = next;
    container_resume(c);
}

/* A pod's first start of its main containers, one after the other, refreshes what they share once. */
static bool follows_another(const struct container *c)
{
    return c->kind == CONTAINER_MAIN && c != c->pod->containers[c->pod->init_count] && !c->image_name &&
           !c->now.id[0];
}

void container_begin(struct container *c)
{
    sources_outdate(c->pod, follows_another(c) ? SOURCE_FOR_CONTAINER : SOURCE_FOR_POD);
    c->never_ran = false;
    probes_reset(c);
    container_enter(c, CONTAINER_PULLING);
    container_refresh(c, container_pull);
}

void container_now_running(struct container *c)
{
    container_enter(c, CONTAINER_RUNNING);
    probes_start(c);
    pod_wake(c->pod);
}

void container_restart(struct container *c)
{
    struct node *n = c->pod->node;
    int64_t now_ns = loop_realtime_ns(n->loop);
    ASSERT(c->state == CONTAINER_EXITED);
    if (stop_outcome(c) == STOP_AND_RESTART || c->now.finished_ns - c->now.started_ns >= CRASH_FORGET_MS * 1000000LL)
        c->crash_delay_ms = 0;
    const int64_t max_ms =
        1000 * json_path_i64(n->o.settings, "pods.max_container_restart_period_seconds", CONTAINER_MAX_BACKOFF_S);
    int64_t delay_ms = c->crash_delay_ms;
    c->crash_delay_ms = delay_ms ? delay_ms * 2 : CRASH_FIRST_MS;
    if (c->crash_delay_ms > max_ms)
        c->crash_delay_ms = max_ms;
    int64_t left_ms = delay_ms - (now_ns - c->now.finished_ns) / 1000000;
    if (left_ms > delay_ms)
        left_ms = delay_ms; /* the clock went back */
    if (left_ms <= 0) {
        container_enter(c, CONTAINER_IDLE);
        pod_wake(c->pod);
        return;
    }
    container_wait_reason(c, "CrashLoopBackOff", "back-off %llds restarting failed container=%s pod=%s_%s(%s)",
                          (long long)delay_ms / 1000, c->name, c->pod->name, c->pod->namespace,
                          c->pod->uid);
    events_pod(c->pod, c, "Warning", "BackOff",
               "Back-off restarting failed container %s in pod %s_%s(%s)", c->name, c->pod->name,
               c->pod->namespace, c->pod->uid);
    container_wait_for(c, CONTAINER_BACKOFF, left_ms);
}

static void on_timer(void *ctx)
{
    struct container *c = ctx;
    switch (c->state) {
    case CONTAINER_PULLING:
        pod_wake(c->pod);
        break;
    case CONTAINER_PULL_FAILED:
        if (container_pull_backoff(c))
            break;
        container_enter(c, CONTAINER_IDLE);
        pod_wake(c->pod);
        break;
    case CONTAINER_CREATE_FAILED:
    case CONTAINER_BACKOFF:
        container_enter(c, CONTAINER_IDLE);
        pod_wake(c->pod);
        break;
    default:
        break;
    }
}

/* ---- ending ---- */

static void reaped(struct container *c)
{
    container_enter(c, CONTAINER_EXITED);
    if (c->kind == CONTAINER_INIT)
        probes_set_ready(c, c->now.exit_code == 0);
    pod_wake(c->pod);
}

static const char *reason_of(const struct runtime_exit *e)
{
    if (e->oom)
        return "OOMKilled";
    return e->code == 0 && e->signal == 0 ? "Completed" : "Error";
}

static void record_exit(struct container *c, const struct runtime_exit *e)
{
    struct instance *i = &c->now;
    loop_timer_cancel(c->pod->node->loop, &c->timer);
    probes_stop(c);
    loop_timer_cancel(c->pod->node->loop, &c->stop.timer);
    lifecycle_cancel(c);
    c->repeats = false;
    i->exited = true;
    i->exit_code = e->code;
    i->signal = e->signal;
    i->reason = reason_of(e);
    if (e->started_ns)
        i->started_ns = e->started_ns;
    i->finished_ns = e->finished_ns ? e->finished_ns : loop_realtime_ns(c->pod->node->loop);
}

void container_ended(struct container *c, const struct runtime_exit *e)
{
    if (c->now.exited || c->state == CONTAINER_REAPING)
        return;
    if (c->state == CONTAINER_CREATING) {
        /* It ended before the answer to its start came; that answer goes on with this. */
        record_exit(c, e);
        return;
    }
    record_exit(c, e);
    container_enter(c, CONTAINER_REAPING);
    termination_read(c, reaped);
    pod_wake(c->pod);
}

void container_lost(struct container *c)
{
    const struct runtime_exit lost = {.code = EXIT_LOST, .signal = SIGKILL};
    if (c->state == CONTAINER_REAPING)
        return;
    if (c->now.id[0] && !c->now.exited && c->state != CONTAINER_IDLE) {
        record_exit(c, &lost);
        if (c->state != CONTAINER_CREATING)
            container_enter(c, CONTAINER_EXITED);
    }
    if (c->kind == CONTAINER_INIT && c->state == CONTAINER_EXITED)
        container_enter(c, CONTAINER_IDLE); /* runs again in the new sandbox */
}

/* ---- after a restart of this role, or of the runtime ---- */

void container_settle(struct container *c, bool sandbox)
{
    if (c->state != CONTAINER_IDLE || !c->now.id[0])
        return;
    if (!c->now.exited) {
        c->now.exited = true;
        c->now.exit_code = EXIT_LOST;
        c->now.reason = "ContainerStatusUnknown";
        c->now.finished_ns = loop_realtime_ns(c->pod->node->loop);
        node_text_set(&c->now.message, "The container could not be located when the node restarted");
    }
    if (c->kind != CONTAINER_INIT || sandbox)
        container_enter(c, CONTAINER_EXITED);
    else
        c->repeats = c->now.exit_code == 0;
}

static void take_instance(struct container *c, const char *id, uint32_t attempt)
{
    if (c->now.id[0] && !cstr_eq(c->now.id, id) && c->now.attempt < attempt) {
        container_instance_clear(&c->last);
        c->last = c->now;
        c->now = (struct instance){0};
        probes_reset(c); /* what was recalled is of the previous run */
    }
    STR_MUST_COPY(c->now.id, sizeof c->now.id, str_of(id));
    c->now.attempt = attempt;
}

void container_adopt(struct container *c, const char *id, uint32_t attempt, const char *image_id,
                     enum runtime_container_state state, const struct runtime_exit *e)
{
    bool older = c->now.id[0] && (attempt < c->now.attempt || (attempt == c->now.attempt && !cstr_eq(c->now.id, id)));
    bool known = cstr_eq(c->now.id, id) && c->state != CONTAINER_IDLE && c->state != CONTAINER_EXITED;
    if (state == RUNTIME_RUNNING && (older || (known && c->now.exited)))
        stop_stray_run(c, id); /* its start seemed to fail, when only the answer was lost */
    if (older)
        return; /* kept for its log */
    if (known) {
        if (state == RUNTIME_EXITED && e)
            container_ended(c, e);
        return;
    }
    if (state == RUNTIME_CREATED)
        return; /* never started: another is made, and this one goes with its pod */
    take_instance(c, id, attempt);
    node_text_set(&c->image_id, image_id);
    c->now.earlier_sandbox = e && e->earlier_sandbox;
    if (e && e->stop_reason && e->stop_reason < STOP_REASONS)
        c->now.stop_reason = e->stop_reason;
    if (c->kind == CONTAINER_MAIN && !c->now.earlier_sandbox)
        c->pod->initialized = true;
    if (e && !c->now.started_ns) /* a time that has been reported stays */
        c->now.started_ns = e->started_ns;
    if (state == RUNTIME_EXITED) {
        const struct runtime_exit unknown = {.code = EXIT_LOST, .signal = SIGKILL};
        if (c->now.exited) { /* known from the API; while REAPING it would be reported as running */
            reaped(c);
            return;
        }
        record_exit(c, e ? e : &unknown);
        container_enter(c, CONTAINER_REAPING);
        termination_read(c, reaped);
        return;
    }
    c->now.exited = false;
    container_now_running(c);
}
