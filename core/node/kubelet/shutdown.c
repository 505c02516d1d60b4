/*
 * The kubelet's part of a shutdown.
 *
 *   WORKLOADS: each stage terminates its pods, then waits for their volumes to be unmounted
 *      -> PROVIDERS: the same stages for the pods that were held back -> OVER
 *
 * Graceful node shutdown (KEP-2712) has the configured stages, lowest priority first. A pod belongs
 * to the highest stage that its priority reaches, else to the lowest. Its pods have terminated when
 * the API server knows it, or when the stage's time is up.
 *
 * By default there are two stages, of ordinary and of critical pods. Each may last until a common
 * deadline, so that pods get their own grace periods, and has a minimum for when that has passed.
 *
 * Unmounting needs storage drivers and the network, and both may be pods. So if network or CSI
 * volumes are mounted, the pods that could be providing them are held back.
 *
 * Without graceful shutdown, pods are to start again with the machine. Then there is one stage, of
 * the pods that have such volumes, and no status is reported. The supervisor ends the others.
 *
 * Suspending is both: pods are terminated in the stages, but their status is not reported, and the
 * runtime stores that their containers are to run again. All stages fit before a fixed end.
 */
#include "node/kubelet/shutdown.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/machine_operation.h"
#include "lib/port/shutdown.h"
#include "node/kubelet/node_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/status/status.h"
#include "node/kubelet/volumes/volumes.h"

enum { LOOK_MS = 100, KILL_MS = 10 * 1000 /* a pod that takes longer to die is stuck */ };
enum { API_MS = 10 * 1000 }; /* of waiting for the node's taint, or for the status of pods */

enum { MAX_RESERVE_MS = 20 * 1000 }; /* that a phase or stage leaves for what follows it */

enum { REGULAR_MS = 30 * 1000, CRITICAL_MS = 10 * 1000, CRITICAL_PRIORITY = 2000000000 };
_Static_assert(SHUTDOWN_UNPLANNED_MS + 2 * (REGULAR_MS + CRITICAL_MS + 2 * SHUTDOWN_REPORT_MS) ==
                   2 * DEFAULT_SHUTDOWN_MS,
               "PID 1 waits that long");

struct stage {
    int64_t priority, grace_ms;
    bool exists;
};

static struct shutdown *state_of(const struct node *n)
{
    return &node_private(n)->shutdown;
}

static const struct json *first_stage(const struct node *n)
{
    return json_first(json_path(n->o.settings, "pods.shutdown_grace_period_by_pod_priority"));
}

static int64_t priority_of(const struct json *stage_or_spec)
{
    return json_path_i64(stage_or_spec, "priority", 0);
}

static int64_t grace_ms_of(const struct json *stage)
{
    return 1000 * json_path_i64(stage, "shutdown_grace_period_seconds", 0);
}

int64_t node_shutdown_ms(const struct node *n)
{
    int64_t sum = 0;
    for (const struct json *stage = first_stage(n); stage; stage = stage->next)
        sum += grace_ms_of(stage) + SHUTDOWN_REPORT_MS;
    return sum;
}

static struct stage stage_above(const struct node *n, int64_t priority)
{
    struct stage found = {0};
    if (!state_of(n)->graceful)
        return (struct stage){0, SHUTDOWN_BRIEF_GRACE_MS, priority < 0};
    if (!first_stage(n))
        return priority < 0
                   ? (struct stage){0, REGULAR_MS, true}
                   : (struct stage){CRITICAL_PRIORITY, CRITICAL_MS, priority < CRITICAL_PRIORITY};
    for (const struct json *stage = first_stage(n); stage; stage = stage->next)
        if (priority_of(stage) > priority && (!found.exists || priority_of(stage) < found.priority))
            found = (struct stage){priority_of(stage), grace_ms_of(stage), true};
    return found;
}

/* Nothing marks a pod as a CSI driver, an iscsid, a Ceph daemon or a CNI agent, but each of them
 * needs some access to the node. */
static bool has_node_access(const struct json *spec)
{
    static const char *const lists[] = {"initContainers", "containers"};
    for (const struct json *v = json_first(json_get(spec, "volumes")); v; v = v->next)
        if (json_get(v, "hostPath"))
            return true;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next)
            if (json_path_bool(c, "securityContext.privileged", false) ||
                json_count(json_path(c, "securityContext.capabilities.add")))
                return true;
    return json_path_bool(spec, "hostNetwork", false);
}

static bool is_due(const struct pod *p, struct stage next)
{
    const struct shutdown *s = state_of(p->node);
    struct arena a CLEANUP_ARENA = {0};
    if (!s->graceful)
        return volumes_any_mounted(p);
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    /* Admission has turned the class of every other pod into its priority. */
    const struct object *o = static_pods_mirror_of(p) ? static_pods_mirror_of(p) : p->object;
    const struct json *spec = o ? json_get(object_json(o, &a), "spec") : NULL;
    if (s->phase == SHUTDOWN_WORKLOADS && s->has_mounts && !volumes_any_mounted(p) &&
        has_node_access(spec))
        return false;
    return !next.exists || priority_of(spec) < next.priority;
}

static int64_t without_reserve(int64_t time_ms)
{
    return time_ms - (time_ms / 4 < MAX_RESERVE_MS ? time_ms / 4 : MAX_RESERVE_MS);
}

/* If it suspends: how long the current phase may still last. */
static int64_t phase_left_ms(const struct node *n)
{
    const struct shutdown *s = state_of(n);
    const bool is_last = s->phase != SHUTDOWN_WORKLOADS || !s->has_mounts;
    const int64_t left_ms = (is_last ? s->end_ms : s->deadline_ms) - loop_now_ms(n->loop);
    return left_ms > 0 ? left_ms : 0;
}

/* What a stage gets from now on. */
static int64_t time_for(const struct node *n, struct stage stage)
{
    const struct shutdown *s = state_of(n);
    const int64_t left_ms = s->deadline_ms - loop_now_ms(n->loop);
    if (s->brief)
        return SHUTDOWN_BRIEF_GRACE_MS;
    if (s->suspends) {
        const int64_t share_ms = without_reserve(phase_left_ms(n));
        return first_stage(n) && stage.grace_ms < share_ms ? stage.grace_ms : share_ms;
    }
    return first_stage(n) || left_ms < stage.grace_ms ? stage.grace_ms : left_ms;
}

static void terminate(struct pod *p, int64_t grace_ms)
{
    pod_disrupt(p, grace_ms, "Terminated",
                "Pod was terminated in response to imminent node shutdown.");
}

/* Only configured stages that the supervisor starts, as for the power button, do; like upstream. */
static bool leaves_failed_pods(const struct node *n)
{
    const struct shutdown *s = state_of(n);
    return node_is_shutting_down(n) && !s->planned && !s->suspends && first_stage(n);
}

bool shutdown_defers_pod(const struct pod *p)
{
    return p->state == POD_ADMITTING && node_pod_recovered(p->node, p->uid) && !p->recovered &&
           node_is_shutting_down(p->node) && !leaves_failed_pods(p->node);
}

static void begin_stage(struct node *n, struct stage stage)
{
    struct shutdown *s = state_of(n);
    struct stage next = stage_above(n, stage.priority);
    struct map_iter it;
    void *value;
    s->priority = stage.priority;
    s->grace_ms = time_for(n, stage);
    s->began_ms = s->running_ms = loop_now_ms(n->loop);
    s->stage++;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (p->shutdown_stage || shutdown_defers_pod(p) || !is_due(p, next))
            continue;
        p->shutdown_stage = s->stage;
        p->suspended = s->suspends && p->state < POD_STOPPING;
        terminate(p, s->grace_ms);
    }
}

/* Moves the deadline to at most within_ms from now, also for the pods that are terminating. */
static void shorten(struct node *n, int64_t within_ms)
{
    struct shutdown *s = state_of(n);
    const int64_t now_ms = loop_now_ms(n->loop);
    struct map_iter it;
    void *value;
    if (s->deadline_ms > now_ms + within_ms)
        s->deadline_ms = now_ms + within_ms;
    if (!s->stage)
        return;
    const int64_t left_ms = time_for(n, stage_above(n, s->priority - 1));
    if (now_ms + left_ms >= s->began_ms + s->grace_ms)
        return;
    s->grace_ms = now_ms + left_ms - s->began_ms;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);)
        if (((struct pod *)value)->shutdown_stage == s->stage)
            terminate(value, left_ms);
}

struct progress { /* of the current stage */
    unsigned running;
    const struct pod *slowest; /* of those, the one with the longest grace period */
    bool reporting;            /* the API has yet to learn of a pod that has terminated */
};

static struct progress progress_of(const struct node *n)
{
    const struct shutdown *s = state_of(n);
    struct progress found = {0};
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        if (p->shutdown_stage != s->stage || !pod_has_grace_override(p))
            continue;
        if (p->state >= POD_ENDED) {
            found.reporting |= s->graceful && (status_pending(p) || p->state > POD_ENDED);
        } else if (loop_now_ms(n->loop) < pod_kill_at_ms(p) + KILL_MS) {
            found.running++;
            if (!found.slowest || pod_grace_ms(p) > pod_grace_ms(found.slowest))
                found.slowest = p;
        }
    }
    return found;
}

/* A pod that is stuck, as on a dead server, holds up only its own stage. */
static bool pods_have_terminated(struct node *n)
{
    struct shutdown *s = state_of(n);
    const int64_t now_ms = loop_now_ms(n->loop);
    const struct progress progress = progress_of(n);
    if (progress.running)
        s->running_ms = now_ms;
    return now_ms >= s->began_ms + s->grace_ms + SHUTDOWN_REPORT_MS ||
           now_ms >= s->running_ms + API_MS || !(progress.running || progress.reporting);
}

/* Until then, the scheduler would put the replacements of terminated pods on this node. */
static bool is_tainted(const struct node *n)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *node = object_read(cache_get(n->self, "", n->o.node_name), &a);
    for (const struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next)
        if (str_is(json_path_str(t, "key"), "node.kubernetes.io/not-ready"))
            return true;
    return !node;
}

static bool stage_is_over(struct node *n)
{
    struct shutdown *s = state_of(n);
    const int64_t now_ms = loop_now_ms(n->loop);
    if (s->suspends && (!s->stage || !phase_left_ms(n)))
        return true;
    if (!s->stage)
        return now_ms >= s->deadline_ms || now_ms >= s->began_ms + API_MS || is_tainted(n);
    if (!pods_have_terminated(n))
        return false;
    if (!s->has_mounts || s->unmount_left_ms <= 0 || volumes_unmounted(n))
        return true;
    s->unmount_left_ms -= LOOK_MS;
    if (s->unmount_left_ms <= 0)
        log_warn("shutdown: some volumes are still mounted after %d s; continuing",
                 SHUTDOWN_UNMOUNT_MS / 1000);
    return false;
}

static void next_stage(struct node *n)
{
    struct shutdown *s = state_of(n);
    struct stage stage = stage_above(n, s->priority);
    if (!stage.exists && s->phase == SHUTDOWN_WORKLOADS && s->has_mounts && s->graceful) {
        s->phase = SHUTDOWN_PROVIDERS;
        stage = stage_above(n, INT64_MIN);
    }
    if (stage.exists)
        begin_stage(n, stage);
    else
        s->phase = SHUTDOWN_OVER;
}

/* The last stage of the workloads is over. */
static bool waits_for_other_nodes(const struct node *n)
{
    const struct shutdown *s = state_of(n);
    return s->holds_providers && s->phase == SHUTDOWN_WORKLOADS &&
           !stage_above(n, s->priority).exists && phase_left_ms(n);
}

static void advance(void *ctx)
{
    struct node *n = ctx;
    struct shutdown *s = state_of(n);
    while (s->phase != SHUTDOWN_OVER && stage_is_over(n)) {
        s->is_waiting = waits_for_other_nodes(n);
        if (s->is_waiting)
            break;
        next_stage(n);
    }
    if (s->phase == SHUTDOWN_OVER)
        s->done(n->o.ctx);
    else
        loop_timer_set(n->loop, &s->timer, LOOK_MS);
}

static bool has_mounts(const struct node *n)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);)
        if (volumes_any_mounted(value))
            return true;
    return !volumes_unmounted(n);
}

bool node_is_shutting_down(const struct node *n)
{
    return state_of(n)->done != NULL;
}

bool shutdown_holds_status(const struct pod *p)
{
    return p->suspended || (node_is_shutting_down(p->node) && !state_of(p->node)->graceful);
}

bool shutdown_deletes_pod(const struct step *s)
{
    const struct str reason = json_path_str(s->tree, "status.reason");
    const struct json *owner = json_first(json_path(s->tree, "metadata.ownerReferences"));
    while (owner && !json_path_bool(owner, "controller", false))
        owner = owner->next;
    const struct str kind = json_path_str(owner, "kind");
    return s->pod->source == POD_SOURCE_API && !leaves_failed_pods(s->pod->node) &&
           str_is(json_path_str(s->tree, "status.phase"), "Failed") &&
           (str_is(reason, "Terminated") || str_is(reason, "NodeShutdown")) &&
           (str_is(kind, "ReplicaSet") || str_is(kind, "ReplicationController"));
}

static void begin(struct node *n, bool graceful, void (*done)(void *ctx))
{
    struct shutdown *s = state_of(n);
    *s = (struct shutdown){.done = done,
                           .graceful = graceful,
                           .has_mounts = has_mounts(n),
                           .priority = INT64_MIN,
                           .began_ms = loop_now_ms(n->loop),
                           .deadline_ms = loop_now_ms(n->loop) + SHUTDOWN_PLANNED_MS,
                           .unmount_left_ms = SHUTDOWN_UNMOUNT_MS};
    loop_timer_init(&s->timer, advance, n);
    if (graceful) {
        events_node(n, "Normal", "Shutdown", "Shutdown manager detected shutdown event");
        registration_refresh(n->registration);
    }
    loop_timer_set(n->loop, &s->timer, graceful ? LOOK_MS : 0);
}

void node_shut_down(struct node *n, bool graceful, void (*done)(void *ctx))
{
    struct shutdown *s = state_of(n);
    if (s->done)
        loop_timer_set(n->loop, &s->timer, 0);
    else
        begin(n, graceful, done);
    s->done = done;
    s->brief |= !graceful;
    s->holds_providers = false;
    s->supervised = true;
    shorten(n, SHUTDOWN_UNPLANNED_MS);
    if (!s->stage)
        next_stage(n);
}

static void describe(const struct node *n, struct err *waiting)
{
    const struct progress progress = progress_of(n);
    const struct pod *p = progress.slowest;
    if (p)
        err_set(waiting, E_AGAIN, "terminating pods: %u left; %s/%s gets up to %lld s",
                progress.running, p->namespace, p->name, (long long)(pod_grace_ms(p) + 500) / 1000);
    else if (state_of(n)->is_waiting)
        err_set(waiting, E_AGAIN, "waiting for the pods of other nodes");
    else
        err_set(waiting, E_AGAIN, "terminating pods");
}

bool node_terminate_pods(struct node *n, bool hurry, void (*done)(void *ctx), struct err *waiting)
{
    struct shutdown *s = state_of(n);
    if (!s->done) {
        begin(n, true, done);
        s->planned = true;
    }
    if (hurry && !s->suspends)
        shorten(n, 0);
    describe(n, waiting);
    return s->planned && !s->suspends && s->phase == SHUTDOWN_OVER;
}

static void ignore(void *ctx)
{
    (void)ctx;
}

enum suspend_progress node_suspend_pods(struct node *n, struct suspend_request request,
                                        struct err *waiting)
{
    struct shutdown *s = state_of(n);
    const int64_t now_ms = loop_now_ms(n->loop), end_ms = now_ms + request.within_ms;
    if (!s->done)
        begin(n, true, ignore);
    s->holds_providers = request.holds_providers && !s->supervised;
    s->has_mounts |= s->holds_providers;
    if (!s->suspends)
        s->deadline_ms = s->end_ms = INT64_MAX;
    s->suspends = true;
    if (end_ms < s->end_ms) {
        s->end_ms = end_ms;
        shorten(n, without_reserve(request.within_ms));
    }
    describe(n, waiting);
    if (s->phase == SHUTDOWN_OVER)
        return SUSPEND_DONE;
    return s->phase == SHUTDOWN_PROVIDERS || s->is_waiting ? SUSPEND_PROVIDERS : SUSPEND_WORKLOADS;
}
