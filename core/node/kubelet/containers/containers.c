/*
 * The order in which containers run (KEP-753 for sidecars): init containers one after the other,
 * a sidecar among them only until it has started, then the main ones, each when the one before it
 * has started or failed to. Ephemeral ones run when they are added.
 */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/containers.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/status/status.h"

static bool failed(const struct container *c)
{
    return c->now.exit_code != 0 || c->now.signal != 0;
}

static bool rule_applies(const struct json *rule, int exit_code)
{
    const struct json *codes = json_get(rule, "exitCodes");
    bool listed = false;
    for (struct json *v = json_first(json_get(codes, "values")); v; v = v->next)
        listed |= json_i64(v, -1) == exit_code;
    return codes && listed == !cstr_eq(json_path_cstr(codes, "operator"), "NotIn");
}

/* Of the first rule for its exit code, or "". */
static const char *rule_action(const struct step *s, const struct container *c)
{
    for (struct json *r = json_first(json_get(step_container(s, c), "restartPolicyRules")); r;
         r = r->next)
        if (rule_applies(r, c->now.exit_code))
            return json_path_cstr(r, "action");
    return "";
}

static bool has_policy(const struct step *s, const struct container *c, const char *policy)
{
    const char *own = json_path_cstr(step_container(s, c), "restartPolicy");
    return cstr_eq(own[0] ? own : json_path_cstr(s->spec, "restartPolicy"), policy);
}

/* A container's own rules come first, then its own policy, then the pod's (KEP-5307). */
static bool restarts(const struct step *s, const struct container *c)
{
    if (c->kind == CONTAINER_SIDECAR || stop_outcome(c) == STOP_AND_RESTART || rule_action(s, c)[0])
        return true;
    if (has_policy(s, c, "Never"))
        return false;
    if (c->kind == CONTAINER_INIT || has_policy(s, c, "OnFailure"))
        return failed(c) || stop_outcome(c) == STOP_AS_FAILURE;
    return true;
}

/* With another image in the spec, one that runs is replaced and one that backs off is tried at once. */
static void follow_image(struct step *s, struct container *c)
{
    if (!c->image_name || cstr_eq(c->image_name, json_path_cstr(step_container(s, c), "image")))
        return;
    if (c->state == CONTAINER_PULL_FAILED || c->state == CONTAINER_BACKOFF) {
        loop_timer_cancel(s->pod->node->loop, &c->timer);
        c->pull_delay_ms = c->crash_delay_ms = 0;
        container_enter(c, CONTAINER_IDLE);
    } else if (c->kind != CONTAINER_INIT && container_running(c)) {
        status_gather(s->pod); /* as upstream, which stops and starts it between two reports */
        stop_container(c, STOP_IMAGE_CHANGED);
    }
}

static bool is_starting(const struct container *c)
{
    return c->state == CONTAINER_PULLING || c->state == CONTAINER_CREATING ||
           c->state == CONTAINER_POST_START;
}

/* Begins or restarts; true while it runs, is under way or will be. */
static bool keep_up(struct step *s, struct container *c, bool has_to_wait)
{
    stop_resume(c);
    follow_image(s, c);
    if (c->state == CONTAINER_EXITED) {
        if (!restarts(s, c))
            return false;
        container_restart(c);
    }
    if (c->state == CONTAINER_IDLE && !has_to_wait)
        container_begin(c);
    return true;
}

enum init { INIT_UNDER_WAY, INIT_COMPLETE, INIT_FAILED };

static bool init_succeeded(const struct container *c)
{
    return c->kind == CONTAINER_INIT && c->state == CONTAINER_EXITED && !failed(c) &&
           stop_outcome(c) == STOP_BY_EXIT_CODE;
}

static void run_again(struct container *c)
{
    c->repeats = true;
    probes_set_ready(c, false);
    container_enter(c, CONTAINER_IDLE);
}

static enum init initialize(struct step *s)
{
    struct pod *p = s->pod;
    for (size_t i = 0; i < p->init_count; i++) {
        struct container *c = p->containers[i];
        if (init_succeeded(c) && c->now.earlier_sandbox)
            run_again(c);
        if (init_succeeded(c))
            continue;
        if (!keep_up(s, c, false))
            return INIT_FAILED;
        if (c->kind == CONTAINER_INIT || !container_running(c) || !probes_started(c))
            return INIT_UNDER_WAY;
    }
    p->initialized = true;
    return INIT_COMPLETE;
}

void containers_reset_init(struct pod *p)
{
    p->initialized = false;
    for (size_t i = 0; i < p->init_count; i++) {
        struct container *c = p->containers[i];
        if (init_succeeded(c)) /* one that has failed follows its restart policy */
            run_again(c);
    }
}

/* Once each, whatever the others do; they keep no pod alive. */
static void begin_ephemeral(struct pod *p)
{
    for (size_t i = p->main_end; i < p->container_count; i++)
        if (p->containers[i]->state == CONTAINER_IDLE)
            container_begin(p->containers[i]);
}

static bool restarts_all(const struct step *s, const struct container *c)
{
    return c->state == CONTAINER_EXITED && stop_outcome(c) != STOP_AND_RESTART &&
           cstr_eq(rule_action(s, c), "RestartAllContainers");
}

/* KEP-5532: all are killed, and the pod begins again in the same sandbox. True until none runs. */
static bool restart_all(struct step *s)
{
    struct pod *p = s->pod;
    bool busy = false;
    for (size_t i = 0; i < p->main_end; i++)
        p->restarting |= restarts_all(s, p->containers[i]);
    for (size_t i = 0; p->restarting && i < p->main_end; i++) {
        struct container *c = p->containers[i];
        stop_container_within(c, STOP_RESTART_ALL, 0, false);
        busy |= container_alive(c) || c->state == CONTAINER_PULLING;
    }
    if (!p->restarting || busy)
        return busy;
    for (size_t i = 0; i < p->main_end; i++) {
        struct container *c = p->containers[i];
        if (c->state != CONTAINER_EXITED)
            continue;
        container_wait_reason(c, "RestartingAllContainers", "%s", "");
        if (restarts_all(s, c))
            container_restart(c); /* with its back-off, or the pod would spin */
        else
            container_enter(c, CONTAINER_IDLE);
    }
    p->restarting = p->initialized = false;
    return false;
}

bool containers_work(struct step *s)
{
    struct pod *p = s->pod;
    for (size_t i = 0; i < p->container_count; i++)
        container_resume(p->containers[i]);
    if (restart_all(s))
        return true;
    begin_ephemeral(p);
    for (size_t i = 0; i < p->init_count; i++)
        if (p->containers[i]->kind == CONTAINER_INIT && container_running(p->containers[i]))
            p->initialized = false; /* recovery has interrupted a restart of all containers */
    if (!p->initialized) {
        enum init at = initialize(s);
        if (at != INIT_COMPLETE)
            return at == INIT_UNDER_WAY;
    }
    for (size_t i = 0; i < p->init_count; i++)
        if (p->containers[i]->kind == CONTAINER_SIDECAR)
            keep_up(s, p->containers[i], false);
    bool any = false, starting = false;
    for (size_t i = p->init_count; i < p->main_end; i++) {
        any |= keep_up(s, p->containers[i], starting);
        starting |= is_starting(p->containers[i]);
    }
    return any;
}

bool containers_stop(struct step *s, int64_t grace_ms)
{
    struct pod *p = s->pod;
    bool later_alive = false;
    for (size_t i = p->container_count; i-- > 0;) {
        struct container *c = p->containers[i];
        if (container_waiting(c))
            loop_timer_cancel(p->node->loop, &c->timer);
        stop_container_within(c, p->suspended ? STOP_SUSPEND : STOP_POD, grace_ms,
                              c->kind == CONTAINER_SIDECAR && later_alive);
        later_alive |= c->kind != CONTAINER_EPHEMERAL && container_alive(c);
    }
    return pod_any_running(p);
}

bool containers_any_to_run(struct step *s)
{
    struct pod *p = s->pod;
    for (size_t i = p->init_count; i < p->main_end; i++)
        if (p->containers[i]->state != CONTAINER_EXITED || restarts(s, p->containers[i]))
            return true;
    return false;
}

bool containers_all_succeeded(struct step *s)
{
    struct pod *p = s->pod;
    for (size_t i = p->init_count; i < p->main_end; i++) {
        const struct container *c = p->containers[i];
        const bool failed_probe =
            c->now.stop_reason == STOP_LIVENESS_PROBE || c->now.stop_reason == STOP_STARTUP_PROBE;
        if (!c->now.exited || failed(c) || (failed_probe && has_policy(s, c, "OnFailure")))
            return false;
    }
    return true;
}
