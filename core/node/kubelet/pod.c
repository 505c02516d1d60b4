/*
 * The state machine of a pod.
 *
 *   ADMITTING --admitted--> PREPARING --prepared--> RUNNING
 *       |                     |   ^                  |  |
 *       |rejected          stop   +------ lost ------+  |stop
 *       v                     v                         v
 *     ENDED <---- stopped --- STOPPING <----------------+
 *       |delete
 *       v
 *   REMOVING --removed--> DELETING --forget--> GONE
 *
 * Work is level-triggered: whatever changes (the object, a container, a source, a call that came
 * back) wakes the pod, and the function of its state looks at everything and begins what can be
 * begun. So a lost wake costs time and never correctness.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "kube/machine_api/restore_annotation.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/seconds.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/containers.h"
#include "node/kubelet/context.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/network/hostports.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/policy/policies.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/probe_pod.h"
#include "node/kubelet/probes/probes.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/resources/topology_manager.h"
#include "node/kubelet/resources/resize.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/shutdown.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/host_features.h"
#include "node/kubelet/status/status.h"
#include "node/kubelet/volumes/volumes.h"

enum { RETRY_FIRST_MS = 500, RETRY_LONGEST_MS = 30 * 1000, DEFAULT_GRACE_MS = 30 * 1000, KILL_WAIT_MS = 10 * 1000 };

struct pod_worker {
    unsigned refs;
    struct loop_task work;
    struct loop_timer timer, retry; /* activeDeadlineSeconds; back-off */
    int64_t retry_ms;
    bool deleting;
    bool waited; /* for a predecessor */
    bool recalled; /* what its status says of earlier runs has been applied */
    int64_t grace_ms;
    int64_t grace_override_ms; /* of an eviction or a shutdown: the max; -1: none */
    int64_t stop_at_ms;        /* when termination began */
    struct client_call *delete_call;
};

#define TO(state) ((state) + 1) /* 0: the event means nothing in this state */

static const uint8_t table[POD_STATES][POD_EVENTS] = {
    [POD_ADMITTING] = {[POD_EV_ADMITTED] = TO(POD_PREPARING),
                       [POD_EV_REJECTED] = TO(POD_ENDED),
                       [POD_EV_STOP] = TO(POD_STOPPING)},
    [POD_PREPARING] = {[POD_EV_PREPARED] = TO(POD_RUNNING),
                       [POD_EV_LOST] = TO(POD_PREPARING),
                       [POD_EV_STOP] = TO(POD_STOPPING)},
    [POD_RUNNING] = {[POD_EV_LOST] = TO(POD_PREPARING), [POD_EV_STOP] = TO(POD_STOPPING)},
    [POD_STOPPING] = {[POD_EV_LOST] = TO(POD_STOPPING), [POD_EV_STOPPED] = TO(POD_ENDED)},
    [POD_ENDED] = {[POD_EV_LOST] = TO(POD_ENDED), [POD_EV_DELETE] = TO(POD_REMOVING)},
    [POD_REMOVING] = {[POD_EV_REMOVED] = TO(POD_DELETING)},
    [POD_DELETING] = {[POD_EV_FORGET] = TO(POD_GONE)},
    [POD_GONE] = {0},
};
_Static_assert(sizeof table == (size_t)POD_STATES * POD_EVENTS, "one cell for each state and event");

static const char *pod_state_name(enum pod_state s)
{
    static const char *const names[POD_STATES] = {
        [POD_ADMITTING] = "admitting", [POD_PREPARING] = "preparing", [POD_RUNNING] = "running",
        [POD_STOPPING] = "stopping",   [POD_ENDED] = "ended",         [POD_REMOVING] = "removing",
        [POD_DELETING] = "deleting",   [POD_GONE] = "gone"};
    return names[s];
}

static void lose_sandbox(struct pod *p)
{
    sandbox_lost(p);
    if (p->state == POD_ENDED)
        return;
    p->initialized = false;
    volumes_forget(p);
    for (size_t i = 0; i < p->container_count; i++)
        container_lost(p->containers[i]);
}

void pod_event(struct pod *p, enum pod_event e)
{
    ASSERT(p->state < POD_STATES && e < POD_EVENTS);
    uint8_t to = table[p->state][e];
    if (!to)
        return;
    ASSERT(e != POD_EV_STOPPED || !pod_any_running(p));
    ASSERT(e != POD_EV_PREPARED || sandbox_is_running(p));
    if (e == POD_EV_LOST)
        lose_sandbox(p);
    if (p->state != (enum pod_state)(to - 1))
        log_debug("pod %s/%s: %s -> %s", p->namespace, p->name, pod_state_name(p->state),
                  pod_state_name((enum pod_state)(to - 1)));
    p->state = (enum pod_state)(to - 1);
    p->worker->retry_ms = RETRY_FIRST_MS;
    loop_timer_cancel(p->node->loop, &p->worker->retry);
    if (p->state == POD_STOPPING && !p->worker->stop_at_ms)
        p->worker->stop_at_ms = loop_now_ms(p->node->loop);
    for (size_t i = 0; p->state == POD_STOPPING && i < p->container_count; i++)
        probes_hold(p->containers[i]);
    if (e == POD_EV_ADMITTED || e == POD_EV_STOPPED)
        qos_cgroups_refresh(p->node);
    if (p->state == POD_ENDED)
        topology_release(p->node);
    if (p->state == POD_GONE)
        pods_forget(p);
    else
        pod_wake(p);
}

/* ---- looking things up ---- */

struct container *pod_container(const struct pod *p, const char *name)
{
    for (size_t i = 0; i < p->container_count; i++)
        if (cstr_eq(p->containers[i]->name, name))
            return p->containers[i];
    return NULL;
}

struct container *pod_container_by_id(const struct pod *p, const char *id)
{
    for (size_t i = 0; i < p->container_count; i++)
        if (cstr_eq(p->containers[i]->now.id, id))
            return p->containers[i];
    return NULL;
}

bool pod_any_running(const struct pod *p)
{
    for (size_t i = 0; i < p->container_count; i++)
        if (container_alive(p->containers[i]))
            return true;
    return false;
}

bool pod_is_critical(const struct pod *p, const struct json *spec)
{
    return p->source == POD_SOURCE_STATIC || qos_is_critical(spec);
}

struct json *pod_tree(const struct pod *p, struct arena *a)
{
    return p->object ? object_json(p->object, a) : NULL;
}

const char *container_list(const struct container *c)
{
    return c->kind == CONTAINER_MAIN        ? "containers"
           : c->kind == CONTAINER_EPHEMERAL ? "ephemeralContainers"
                                            : "initContainers";
}

struct json *container_specs_get(struct container_specs *x, const struct container *c)
{
    struct json_list_index *list = c->kind == CONTAINER_MAIN        ? &x->main
                                   : c->kind == CONTAINER_EPHEMERAL ? &x->ephemeral
                                                                    : &x->init;
    if (!list->path)
        *list = json_list_index_of(json_get(x->spec, container_list(c)), "name");
    return json_list_index_get(list, str_of(c->name));
}

void container_specs_done(struct container_specs *x)
{
    json_list_index_done(&x->init);
    json_list_index_done(&x->main);
    json_list_index_done(&x->ephemeral);
}

struct json *container_spec(const struct json *spec, const struct container *c)
{
    CLEANUP_CONTAINER_SPECS struct container_specs x = {.spec = spec};
    return container_specs_get(&x, c);
}

struct json *step_container(const struct step *s, const struct container *c)
{
    return s->containers && s->containers->spec == s->spec ? container_specs_get(s->containers, c)
                                                           : container_spec(s->spec, c);
}

/* ---- the work of each state ---- */

void pod_retry_later(struct pod *p)
{
    pod_wake_after(p, p->worker->retry_ms);
    p->worker->retry_ms = p->worker->retry_ms * 2 < RETRY_LONGEST_MS ? p->worker->retry_ms * 2 : RETRY_LONGEST_MS;
}

static bool shares_claim(const struct pod *p, const struct pod *other)
{
    static const char path[] = "persistentVolumeClaim.claimName";
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    CLEANUP_JSON_LIST_INDEX struct json_list_index claims = json_list_index_of(json_path(pod_tree(p, &a), "spec.volumes"), path);
    for (const struct json *v = json_first(json_path(pod_tree(other, &a), "spec.volumes")); v; v = v->next)
        if (json_path_str(v, path).n && json_list_index_get(&claims, json_path_str(v, path)))
            return true;
    return a.failed;
}

bool pod_is_stopped_by_restore(const struct pod *p)
{
    return p->object && p->object->deleting && object_mentions(p->object, STR(RESTORE_ANNOTATION));
}

/* No controller waits for a pod whose object is gone, or whose workload a restore has replaced. */
static bool succeeds(const struct pod *p, const struct pod *other)
{
    if (other->api_gone && cstr_eq(other->name, p->name))
        return true;
    return pod_is_stopped_by_restore(other) && shares_claim(p, other);
}

/* Whether it must wait for another pod to stop. One that survives SIGKILL is not waited for. */
static bool has_predecessor(const struct pod *p)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&p->node->pods, &it);
    while (map_iter_next(&p->node->pods, &it, &key, &value)) {
        const struct pod *other = value;
        if (cstr_eq(other->namespace, p->namespace) && succeeds(p, other) &&
            (other->object ? pod_any_running(other) : other->state < POD_DELETING) &&
            (!other->worker->stop_at_ms || loop_now_ms(p->node->loop) < pod_kill_at_ms(other) + KILL_WAIT_MS))
            return true;
    }
    return false;
}

/* False: the API shows no final phase. */
static bool recall_final_phase(struct step *s)
{
    struct pod *p = s->pod;
    const char *phase = json_path_cstr(s->tree, "status.phase");
    if (!cstr_eq(phase, "Succeeded") && !cstr_eq(phase, "Failed"))
        return false;
    p->phase = cstr_eq(phase, "Failed") ? "Failed" : "Succeeded";
    node_text_set(&p->reason, json_path_cstr(s->tree, "status.reason"));
    node_text_set(&p->message, json_path_cstr(s->tree, "status.message"));
    p->discard = cstr_eq(p->reason, "Evicted");
    for (size_t i = 0; i < p->container_count; i++)
        container_settle(p->containers[i], true); /* none runs again, init containers included */
    p->worker->recalled = true;
    return true;
}

/* keep_init: init containers do not run again. */
static void recall_containers(struct pod *p, bool keep_init)
{
    for (size_t i = 0; i < p->container_count; i++) {
        if (p->containers[i]->now.id[0])
            sandbox_existed_before(p);
        container_settle(p->containers[i], keep_init);
    }
    p->worker->recalled = true;
}

static void work_admitting(struct step *s)
{
    struct pod *p = s->pod;
    if (recall_final_phase(s)) {
        pod_event(p, sandbox_is_running(p) ? POD_EV_STOP : POD_EV_REJECTED);
        return;
    }
    if (shutdown_defers_pod(p))
        return;
    if (!sandbox_is_running(p) && p->source == POD_SOURCE_API && has_predecessor(p)) {
        if (!p->worker->waited)
            events_pod(p, NULL, "Normal", "WaitingForPod", "An earlier pod with the same name or volume is still stopping");
        p->worker->waited = true;
        pod_wake_after(p, RETRY_FIRST_MS);
        return;
    }
    if (!cache_synced(p->node->services) && p->source != POD_SOURCE_STATIC) {
        pod_wake_after(p, RETRY_FIRST_MS); /* containers get the services' variables */
        return;
    }
    recall_containers(p, sandbox_is_running(p));
    struct err err = {0};
    const char *reason = "";
    if (admit_check(s, &reason, &err) < 0) {
        p->phase = "Failed";
        node_text_set(&p->reason, reason);
        node_text_set(&p->message, err.text);
        events_pod(p, NULL, "Warning", reason, "%s", err.text);
        pod_event(p, POD_EV_REJECTED);
        return;
    }
    volumes_recall(s);
    pod_event(p, POD_EV_ADMITTED);
}

/* True while the pod is being stopped. It then continues as after the death of its sandbox. */
static bool leave_former_cidr(struct step *s)
{
    struct pod *p = s->pod;
    if (!network_is_outdated(p))
        return false;
    const int64_t grace_s = seconds_clamp(json_path_i64(s->spec, "terminationGracePeriodSeconds", 30));
    const bool running = containers_stop(s, 1000 * grace_s);
    for (size_t i = 0; i < p->container_count; i++) {
        struct container *c = p->containers[i];
        probes_stop(c);
        if (c->state == CONTAINER_PULL_FAILED || c->state == CONTAINER_CREATE_FAILED || c->state == CONTAINER_BACKOFF)
            container_enter(c, CONTAINER_IDLE); /* its back-off was cancelled */
    }
    if (running || sandbox_is_busy(p))
        return true;
    events_pod(p, NULL, "Normal", "SandboxChanged", "The node's pod CIDR has changed: the pod needs a new sandbox and IP address");
    sandbox_stop(p);
    return true;
}

static void work_preparing(struct step *s)
{
    struct pod *p = s->pod;
    if (leave_former_cidr(s))
        return;
    for (size_t i = 0; !sandbox_is_running(p) && i < p->container_count; i++)
        if (p->containers[i]->state == CONTAINER_REAPING)
            return; /* its exit decides whether the pod needs another sandbox */
    if (sandbox_ever_existed(p) && !sandbox_is_running(p) && !containers_any_to_run(s)) {
        pod_event(p, POD_EV_STOP);
        return;
    }
    if (!sandbox_is_running(p))
        containers_reset_init(p);
    if (plugins_prepare(s) && sandbox_work(s) && volumes_work(s))
        pod_event(p, POD_EV_PREPARED);
}

static void check_deadline(struct step *s)
{
    struct pod *p = s->pod;
    int64_t deadline_s = json_path_i64(s->spec, "activeDeadlineSeconds", 0);
    if (deadline_s <= 0 || (p->state != POD_PREPARING && p->state != POD_RUNNING))
        return;
    int64_t left_s = p->seen_ns / 1000000000 + deadline_s - node_now_s(p->node);
    if (left_s <= 0)
        pod_fail(p, "DeadlineExceeded",
                 "Pod was active on the node longer than the specified deadline");
    else
        loop_timer_set(p->node->loop, &p->worker->timer, left_s * 1000);
}

static void work_running(struct step *s)
{
    if (leave_former_cidr(s) || s->pod->source == POD_SOURCE_CRI)
        return;
    volumes_work(s); /* sources that changed */
    resize_work(s);
    if (!(s->pod->is_probe ? probe_pod_work(s->pod) : containers_work(s)))
        pod_event(s->pod, POD_EV_STOP);
}

static void work_stopping(struct step *s)
{
    struct pod *p = s->pod;
    if (!p->worker->recalled && !recall_final_phase(s)) /* it is stopped before its admission */
        recall_containers(p, true);
    if (!p->worker->deleting)
        p->worker->grace_ms = 1000 * seconds_clamp(json_path_i64(s->spec, "terminationGracePeriodSeconds", 30));
    if (pod_has_grace_override(p) && p->worker->grace_ms > p->worker->grace_override_ms)
        p->worker->grace_ms = p->worker->grace_override_ms;
    int64_t left = pod_kill_at_ms(p) - loop_now_ms(p->node->loop);
    if (!containers_stop(s, left > 0 ? left : 0) && plugins_release(p))
        pod_event(p, POD_EV_STOPPED);
}

/* Its logs stay, but its address is for others once the API knows that it has ended. */
static void work_ended(struct step *s)
{
    struct pod *p = s->pod;
    if (!p->phase)
        p->phase = containers_all_succeeded(s) ? "Succeeded" : "Failed";
    bool unmounted = volumes_tear_down(s), deleted = p->worker->deleting || p->api_gone || shutdown_deletes_pod(s);
    if (deleted && unmounted)
        pod_event(p, POD_EV_DELETE);
    else if (p->discard && unmounted && !sandbox_is_removed(p))
        sandbox_remove(p);
    else if ((sandbox_is_running(p) || network_addrs(p).count) && (p->source == POD_SOURCE_CRI || p->api_gone || cstr_eq(json_path_cstr(s->tree, "status.phase"), p->phase)))
        sandbox_stop(p);
}

static void work_removing(struct step *s)
{
    sandbox_remove(s->pod);
}

static void deleted(void *ctx, const struct client_reply *r)
{
    struct pod *p = ctx;
    p->worker->delete_call = NULL;
    if (r->rc == -E_NOT_FOUND || r->rc == -E_CONFLICT)
        p->api_gone = true; /* or another pod of that name */
    else if (r->rc < 0)
        log_warn("pod %s/%s: deleting: %s", p->namespace, p->name, r->message);
    /* The watch tells when it is gone; asking again is harmless. */
    if (p->api_gone)
        pod_wake(p);
    else
        pod_retry_later(p);
}

static void work_deleting(struct step *s)
{
    struct pod *p = s->pod;
    if (p->api_gone)
        pod_event(p, POD_EV_FORGET);
    else if (!p->worker->delete_call && !loop_timer_armed(&p->worker->retry) && !status_pending(p) &&
             pods_delete(p->node, s->a, p->object, deleted, p, &p->worker->delete_call) < 0)
        pod_retry_later(p);
}

static void work_gone(struct step *s)
{
    (void)s;
}

/* ---- waking ---- */

static void notice_deletion(struct step *s)
{
    struct pod *p = s->pod;
    p->api_gone |= p->source == POD_SOURCE_CRI && p->discard;
    bool deletion = p->api_gone || (p->object && p->object->deleting);
    if (!deletion)
        return;
    int64_t grace_s = json_path_i64(s->tree, "metadata.deletionGracePeriodSeconds", -1);
    if (grace_s < 0)
        grace_s = json_path_i64(s->spec, "terminationGracePeriodSeconds", DEFAULT_GRACE_MS / 1000);
    grace_s = seconds_clamp(grace_s);
    if (!p->worker->deleting || grace_s * 1000 < p->worker->grace_ms)
        p->worker->grace_ms = grace_s * 1000;
    if (!p->worker->deleting && p->state == POD_STOPPING)
        p->worker->stop_at_ms = loop_now_ms(p->node->loop);
    p->worker->deleting = true;
    pod_event(p, POD_EV_STOP);
}

static void work(void *ctx)
{
    static void (*const works[POD_STATES])(struct step *) = {
        [POD_ADMITTING] = work_admitting, [POD_PREPARING] = work_preparing,
        [POD_RUNNING] = work_running,     [POD_STOPPING] = work_stopping,
        [POD_ENDED] = work_ended,         [POD_REMOVING] = work_removing,
        [POD_DELETING] = work_deleting,   [POD_GONE] = work_gone};
    struct pod *p = ctx;
    struct arena a CLEANUP_ARENA = {0};
    if (!node_pod_recovered(p->node, p->uid) || p->state == POD_GONE)
        return;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *tree = pod_tree(p, &a);
    struct step s = {.pod = p, .a = &a, .tree = tree};
    if (p->object && !s.tree) {
        pod_wake_after(p, RETRY_LONGEST_MS); /* memory ran out */
        return;
    }
    s.spec = json_get(s.tree, "spec");
    CLEANUP_CONTAINER_SPECS struct container_specs containers = {.spec = s.spec};
    s.containers = &containers;
    pods_add_ephemeral(p, s.spec);
    pod_ref(p);
    if (p->source == POD_SOURCE_STATIC)
        static_pods_mirror(&s, tree);
    notice_deletion(&s);
    check_deadline(&s);
    works[p->state](&s);
    host_features_sync(&s);
    hostports_sync(&s);
    policies_sync(&s);
    cri_sync(p);
    if (p->state != POD_GONE)
        status_update(&s);
    pod_unref(p);
}

static void on_timer(void *ctx)
{
    pod_wake(ctx);
}

int pod_worker_new(struct pod *p)
{
    struct pod_worker *w = p->worker = mem_alloc(sizeof *w);
    if (!w)
        return -E_NOMEM;
    *w = (struct pod_worker){.refs = 1, .retry_ms = RETRY_FIRST_MS, .grace_ms = DEFAULT_GRACE_MS, .grace_override_ms = -1};
    loop_task_init(&w->work, work, p);
    loop_timer_init(&w->timer, on_timer, p);
    loop_timer_init(&w->retry, on_timer, p);
    return 0;
}

void pod_worker_cancel(struct pod *p)
{
    loop_timer_cancel(p->node->loop, &p->worker->timer);
    loop_timer_cancel(p->node->loop, &p->worker->retry);
    if (p->worker->delete_call)
        client_cancel(p->node->client, p->worker->delete_call);
    p->worker->delete_call = NULL;
}

void pod_worker_free(struct pod *p)
{
    if (!p->worker)
        return;
    loop_task_cancel(&p->worker->work);
    pod_worker_cancel(p);
    mem_free(p->worker);
}

void pod_ref(struct pod *p)
{
    p->worker->refs++;
}

void pod_unref(struct pod *p)
{
    ASSERT(p->worker->refs > 0);
    if (--p->worker->refs == 0)
        pods_free(p);
}

bool pod_retry_pending(const struct pod *p)
{
    return loop_timer_armed(&p->worker->retry);
}

bool pod_has_grace_override(const struct pod *p)
{
    return p->worker->grace_override_ms >= 0;
}

int64_t pod_grace_ms(const struct pod *p)
{
    return p->worker->grace_ms;
}

int64_t pod_kill_at_ms(const struct pod *p)
{
    return p->worker->stop_at_ms + p->worker->grace_ms;
}

void pod_wake(struct pod *p)
{
    if (p->state != POD_GONE)
        loop_defer(p->node->loop, &p->worker->work);
}

void pod_wake_after(struct pod *p, int64_t delay_ms)
{
    if (p->state == POD_GONE)
        return;
    if (!loop_timer_armed(&p->worker->retry) || p->worker->retry.due_ns > loop_now_ns(p->node->loop) + delay_ms * 1000000)
        loop_timer_set(p->node->loop, &p->worker->retry, delay_ms);
}

void pod_fail(struct pod *p, const char *reason, const char *message)
{
    if (p->phase)
        return;
    p->phase = "Failed";
    node_text_set(&p->reason, reason);
    node_text_set(&p->message, message);
    pod_event(p, POD_EV_STOP);
}

static void terminate_within(struct pod *p, int64_t grace_ms, const char *reason, const char *message)
{
    if (!pod_has_grace_override(p) || grace_ms < p->worker->grace_override_ms)
        p->worker->grace_override_ms = grace_ms;
    pod_fail(p, reason, message);
    pod_wake(p); /* it may be stopping already, with more time */
}

void pod_disrupt(struct pod *p, int64_t grace_ms, const char *reason, const char *message)
{
    if (p->state >= POD_ENDED)
        return;
    const int64_t used_ms = p->state == POD_STOPPING ? loop_now_ms(p->node->loop) - p->worker->stop_at_ms : 0;
    p->disrupted |= !p->phase;
    terminate_within(p, grace_ms < INT64_MAX - used_ms ? used_ms + grace_ms : INT64_MAX, reason, message);
}

void pod_evict(struct pod *p, int64_t grace_ms, const char *message)
{
    if (p->discard || p->state >= POD_ENDED)
        return;
    p->discard = true;
    log_warn("pod %s/%s is evicted: %s", p->namespace, p->name, message);
    events_pod(p, NULL, "Warning", "Evicted", "%s", message);
    terminate_within(p, grace_ms, "Evicted", message);
}
