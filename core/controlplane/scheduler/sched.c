/* The scheduler's loop: what changes, what is tried, what comes of it. See sched.h. */
#include "controlplane/scheduler/sched.h"

#include "kube/client/failing_keys.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/activity.h"
#include "lib/loop/background.h"
#include "controlplane/scheduler/bind.h"
#include "controlplane/scheduler/counts/scope.h"
#include "controlplane/scheduler/evict.h"
#include "controlplane/scheduler/extenders/chain.h"
#include "controlplane/scheduler/metrics.h"
#include "controlplane/scheduler/moves.h"
#include "controlplane/scheduler/plugins/plugins.h"
#include "controlplane/scheduler/preempt.h"
#include "controlplane/scheduler/queue.h"
#include "controlplane/scheduler/filter_cache.h"

#define COMPONENT "scheduler"
#define PODS "/api/v1/pods"

enum { TURN_PODS = 16, EXPIRE_EVERY_MS = 10 * 1000, KEY_BYTES = 512 };
enum { CACHES_IDLE_MS = 2 * 60 * 1000 };

struct sched {
    struct sched_host host; /* first */
    struct cache *pods, *nodes, *namespaces, *budgets;
    struct cache_listener *listeners[4];
    struct sched_state state;
    struct sched_queue queue;
    struct extenders extenders;
    struct extender_chain extender_chain; /* while it has a pod, no other is tried */
    struct reports reports;
    struct evictions evictions;
    struct binder binder;
    struct failing_keys failing; /* pods, by NAMESPACE/NAME */
    struct sched_metrics *metrics;
    struct loop_task task;
    struct activity_callback task_callback;
    struct loop_timer timer; /* next back-off or expiry */
    struct activity_callback timer_callback;
    int64_t attempted_ms; /* when a pod was last tried */
    int64_t remind_ms;       /* when nominated pods are looked at next */
    bool standby;
    size_t profile_count;
    struct sched_profile profiles[];
};

static struct loop *loop_of(struct sched *s)
{
    return s->host.client->loop;
}

static void wake(struct sched *s)
{
    loop_defer_background(loop_of(s), &s->task);
}

static void count_attempt(struct sched *s, const struct sched_item *it, enum sched_result result)
{
    sched_metrics_attempt(s->metrics, it, result, loop_realtime_ns(loop_of(s)));
}

/* error: NULL if nothing has gone wrong for the pod, even if it has no node. */
static void set_failure(struct sched *s, const struct sched_item *it, const char *error)
{
    char key[KEY_BYTES];
    if (!error && !s->failing.by_key.count)
        return;
    str_shorten_format(key, sizeof key, "%s/%s", it->namespace, it->name);
    if (error)
        failing_keys_add(&s->failing, key, "pods", error);
    else
        failing_keys_remove(&s->failing, key);
}

/* ---- what changes ---- */

static const struct sched_profile *profile_of(const struct sched *s, const struct json *pod)
{
    for (size_t i = 0; i < s->profile_count; i++)
        if (cstr_eq(json_path_cstr(pod, "spec.schedulerName"), s->profiles[i].name))
            return &s->profiles[i];
    return NULL;
}

static bool gated(const struct sched_profile *p, const struct json *pod)
{
    for (size_t i = 0; i < p->count; i++)
        if (p->at[i].plugin->enqueue && !p->at[i].plugin->enqueue(pod))
            return true;
    return false;
}

/* The room that was kept for the pod is free for others, unless it goes to `node`. */
static void release_nomination(struct sched *s, const char *uid, const struct sched_node *node)
{
    const struct sched_nominated *was = map_get(&s->state.nominated, str_of(uid));
    if (was && was->node != node && was->node->known)
        sched_queue_event(&s->queue, &(struct sched_event){SCHED_POD_REMOVED, was->node, was->class});
}

/* The cache may show a binding before its response has come. */
static void dequeue(struct sched *s, const char *uid, bool bound)
{
    const struct sched_item *it = sched_queue_find(&s->queue, uid);
    if (it && bound && it->wait == SCHED_TAKEN)
        count_attempt(s, it, SCHED_RESULT_SCHEDULED);
    if (it)
        set_failure(s, it, NULL);
    sched_queue_remove(&s->queue, uid);
}

/* Tells autoscalers and the next leader where a pod that waits for its volumes or devices will go (KEP-5278). */
static void publish_expected_node(struct sched *s, const struct sched_item *it)
{
    const struct sched_placed *p = map_get(&s->state.placed, str_of(it->uid));
    const struct object *pod = p && p->preparing ? cache_get(s->pods, it->namespace, it->name) : NULL;
    if (pod)
        report_nomination(&s->reports, pod, p->node->name);
}

static void queue_pod(struct sched *s, const struct object *o, const struct json *pod, struct sched_class *class)
{
    bool bound = !sched_node_name.enqueue(pod);
    const struct sched_profile *p = bound ? NULL : profile_of(s, pod);
    if (!class || !p || o->deleting || sched_pod_finished(pod)) {
        const struct sched_item *it = sched_queue_find(&s->queue, o->uid);
        bool abandoned = it && it->wait == SCHED_TAKEN && !bound;
        dequeue(s, o->uid, bound);
        release_nomination(s, o->uid, NULL);
        sched_state_nominate(&s->state, o->uid, NULL, NULL);
        if (abandoned)
            binder_cancel(&s->binder, o->uid, "the pod was deleted or has ended");
        return;
    }
    struct sched_item *it = sched_queue_add(&s->queue, o, class, p, gated(p, pod));
    const char *nominated = json_path_cstr(pod, "status.nominatedNodeName");
    if (it && it->wait == SCHED_TAKEN)
        publish_expected_node(s, it);
    /* Once it was tried here, its status only follows what is known here, and may name the node before. */
    if (!it || it->failures || it->wait == SCHED_TAKEN)
        return;
    if (!s->standby && (!nominated[0] || cstr_eq(it->nominated, nominated)))
        return;
    mem_free(it->nominated);
    it->nominated = nominated[0] ? mem_strdup(nominated) : NULL;
    sched_state_nominate(&s->state, o->uid, class, nominated);
}

static void pod_changed(void *ctx, struct object *old, struct object *new)
{
    struct sched *s = ctx;
    struct object *o = new ? new : old;
    struct arena a CLEANUP_ARENA;

    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (old && new && !cstr_eq(old->uid, new->uid)) /* a list has found its successor of the same name */
        pod_changed(s, old, NULL);
    const struct json *pod = object_read(o, &a);
    /* The pod of another scheduler matters once it has a node. */
    const bool matters = pod && new && (!sched_node_name.enqueue(pod) || profile_of(s, pod));
    struct sched_class *class = matters ? sched_state_class(&s->state, pod) : NULL;
    if (!pod || (matters && !class))
        return;
    struct sched_moved moved = sched_state_pod(&s->state, pod, class, !new);
    queue_pod(s, o, pod, class);
    if (moved.left)
        sched_queue_event(&s->queue, &(struct sched_event){SCHED_POD_REMOVED, moved.left, moved.class});
    else if (moved.class)
        sched_queue_event(&s->queue, &(struct sched_event){SCHED_NODE_GONE, NULL, moved.class});
    if (moved.came)
        sched_queue_event(&s->queue, &(struct sched_event){SCHED_POD_PLACED, moved.came, class});
    sched_class_unref(&s->state, moved.class);
    sched_class_unref(&s->state, class);
    wake(s);
}

static struct activity activity_of(const struct object *pod)
{
    if (!pod)
        return (struct activity){.component = COMPONENT};
    return (struct activity){.component = COMPONENT, .key = pod->uid, .resource = PODS, .namespace = pod->namespace,
                             .name = pod->name, .revision = pod->resource_version};
}

/* A pod without a node takes no room, so the others can be placed without knowing it. */
static void on_pod(void *ctx, struct object *old, struct object *new)
{
    struct sched *s = ctx;
    const struct object *o = new ? new : old;
    struct activity activity = activity_of(o);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!sched_node_name.enqueue(object_read(o, &a)))
        activity.key = NULL;
    ACTIVITY_AS(loop_of(s), &activity);
    if (activity_allowed(loop_of(s)))
        pod_changed(s, old, new);
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    struct sched *s = ctx;
    struct arena a CLEANUP_ARENA;

    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *node = object_read(new ? new : old, &a);
    const struct sched_node *n = node ? sched_state_node(&s->state, node, !new) : NULL;
    if (!n && new)
        return;
    sched_queue_event(&s->queue, &(struct sched_event){new ? SCHED_NODE_CHANGED : SCHED_NODE_GONE, n, NULL});
    wake(s);
}

static void namespace_changed(void *ctx, struct object *old, struct object *new)
{
    struct sched *s = ctx;
    struct arena a CLEANUP_ARENA;

    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *namespace = object_read(new ? new : old, &a);
    uint64_t regrouped = s->state.regrouped;
    if (namespace)
        sched_state_namespace(&s->state, namespace, !new);
    if (s->state.regrouped != regrouped) /* a namespaceSelector may match other pods */
        s->host.retry(&s->host, &sched_pod_affinity, false);
}

static void synced(void *ctx)
{
    wake(ctx);
}

static void retry(struct sched_host *host, const struct sched_plugin *plugin, bool early_too)
{
    struct sched *s = (struct sched *)host;
    sched_queue_retry(&s->queue, plugin, early_too);
    wake(s);
}

static bool retry_pod(void *host, struct object *pod)
{
    struct sched *s = host;
    struct sched_item *it = sched_queue_find(&s->queue, pod->uid);
    if (it)
        sched_queue_again(&s->queue, it);
    wake(s);
    return true;
}

/* ---- what comes of a try ---- */

static void say(struct sched *s, struct sched_item *it, const char *reason, const char *message)
{
    const struct object *pod = cache_get(s->pods, it->namespace, it->name);
    if (pod)
        report_unscheduled(&s->reports, pod, it->profile->name, reason, message, it->nominated ? it->nominated : "",
                           &it->failures_told);
}

static void fail(struct sched *s, struct sched_item *it, const char *message)
{
    count_attempt(s, it, SCHED_RESULT_ERROR);
    say(s, it, "SchedulerError", message);
    set_failure(s, it, message);
    sched_queue_failed(&s->queue, it);
}

static void on_bound(void *ctx, const struct sched_pod *pod, const char *node, const char *failure, bool is_pending)
{
    struct sched *s = ctx;
    struct sched_item *it = sched_queue_find(&s->queue, pod->uid);
    if (!failure) {
        const char *scheduler = json_path_cstr(pod->class->tree, "spec.schedulerName");
        char note[SCHED_MESSAGE];
        str_shorten_format(note, sizeof note, "Successfully assigned %s/%s to %s", pod->namespace, pod->name, node);
        dequeue(s, pod->uid, true);
        report_event(&s->reports, &(struct report_event){{pod->namespace, pod->name, pod->uid}, NULL,
                                                         scheduler, "Normal", "Scheduled", "Binding", note});
        return;
    }
    const struct sched_node *n = sched_state_forget(&s->state, pod->uid);
    if (n)
        sched_queue_event(&s->queue, &(struct sched_event){SCHED_POD_REMOVED, n, pod->class});
    if (it)
        fail(s, it, failure);
    if (it && is_pending)
        set_failure(s, it, NULL);
    wake(s);
}

static void victim_stays(void *ctx, const char *victim, const char *preemptor, const char *message)
{
    struct sched *s = ctx;
    struct sched_placed *p = map_get(&s->state.placed, str_of(victim));
    struct sched_item *it = sched_queue_find(&s->queue, preemptor);
    if (p && !p->ending)
        p->preempted = false;
    if (it)
        set_failure(s, it, message);
    if (it && it->wait == SCHED_UNSCHEDULABLE) /* with a back-off, or a denied eviction is repeated at once */
        sched_queue_failed(&s->queue, it);
    wake(s);
}

/* Less important pods that were to have this node look again. */
static void displace(struct sched *s, struct sched_node *node, const struct sched_class *by)
{
    struct sched_nominated *m, *next;
    LIST_EACH_SAFE(m, next, &node->nominated, link)
    {
        struct sched_item *it = sched_queue_find(&s->queue, m->uid);
        if (!it || m->class->priority >= by->priority)
            continue;
        mem_free(it->nominated);
        it->nominated = NULL;
        sched_state_nominate(&s->state, it->uid, NULL, NULL);
        sched_queue_again(&s->queue, it);
    }
}

static void nominate(struct sched *s, struct sched_item *it, struct sched_node *node)
{
    release_nomination(s, it->uid, node);
    mem_free(it->nominated);
    it->nominated = node ? mem_strdup(node->name) : NULL;
    sched_state_nominate(&s->state, it->uid, it->class, it->nominated);
}

static bool asking(const struct sched_advice *a)
{
    return a && (a->nodes == SCHED_ASKING || a->victims == SCHED_ASKING);
}

/* Victims that are not bound yet only lose their place. They move to the end of the array, beyond its count;
 * returns their number. */
static size_t set_unbound_apart(struct sched_preemption *p)
{
    size_t total = p->count;
    for (size_t i = total; i-- > 0;) {
        struct sched_placed *victim = p->victims[i];
        if (victim->preparing) {
            p->victims[i] = p->victims[--p->count];
            p->victims[p->count] = victim;
        }
    }
    return total - p->count;
}

/* No node will do. */
static void refuse(struct sched *s, struct sched_item *it, struct sched_cycle *c, const struct sched_choice *choice)
{
    struct sched_preemption p = {0};
    struct buf message CLEANUP_BUF, why CLEANUP_BUF;
    bool preempts = s->state.known_count && sched_profile_bit(it->profile, &sched_default_preemption);
    buf_init(&message, SCHED_EXPLANATION * 2);
    buf_init(&why, SCHED_EXPLANATION);
    sched_explain(c, &choice->reasons, s->state.known_count, &message);
    if (preempts)
        sched_preempt(c, choice, s->budgets, &p, &why);
    if (asking(c->advice))
        return;
    if (preempts)
        sched_metrics_preemption(s->metrics, p.count);
    sched_metrics_algorithm(s->metrics, it, loop_realtime_ns(loop_of(s)));
    count_attempt(s, it, SCHED_RESULT_UNSCHEDULABLE);
    if (buf_len(&why))
        buf_printf(&message, " preemption: %s", buf_cstr(&why));
    const char *text = message.failed ? "no feasible node" : buf_cstr(&message);
    struct sched_refusal refusal = {c->refused_by, sched_refusal_hash(c), c->refused != NULL};
    size_t unbound = set_unbound_apart(&p);
    if (p.node) {
        displace(s, p.node, it->class);
        nominate(s, it, p.node);
        evict_all(&s->evictions, &c->pod, it->profile->name, &p);
    } else if (!p.undecided) {
        nominate(s, it, NULL);
        sched_post_filter(c);
    }
    if (!it->nominated || list_empty(&s->evictions.under_way)) /* else an eviction may yet fail */
        set_failure(s, it, NULL);
    say(s, it, "Unschedulable", text);
    if (c->advice && c->advice->refused) /* nothing tells when an extender changes its mind */
        sched_queue_failed(&s->queue, it);
    else
        sched_queue_refused(&s->queue, it, refusal);
    for (size_t i = 0; i < unbound; i++) /* last, so that the room wakes the preemptor */
        binder_cancel(&s->binder, p.victims[p.count + i]->uid, "preempted by a pod of higher priority");
}

/* ---- the cycle ---- */

static int place(struct sched *s, struct sched_item *it, struct sched_cycle *c, struct sched_node *node)
{
    int64_t until = loop_now_ms(loop_of(s)) + SCHED_ASSUME_MS;
    struct sched_class *class = it->class;
    struct sched_reasons why;
    struct buf message CLEANUP_BUF = {0};
    int rc = sched_state_assume(&s->state, it->name, it->uid, class, node, until);
    if (rc < 0)
        return rc;
    nominate(s, it, NULL);
    sched_queue_placed(&s->queue, it);
    sched_queue_event(&s->queue, &(struct sched_event){SCHED_POD_PLACED, node, class});
    sched_reasons_init(&why);
    c->reasons = &why;
    rc = binder_bind(&s->binder, c, node);
    if (rc == 0) {
        publish_expected_node(s, it);
        return 0;
    }
    c->reasons = NULL;
    sched_state_forget(&s->state, it->uid);
    if (why.count) { /* a plugin found at the last moment that it will not do */
        buf_init(&message, SCHED_EXPLANATION);
        sched_explain(c, &why, 1, &message);
        say(s, it, "Unschedulable", buf_cstr(&message));
    }
    return rc;
}

static void run_cycle(struct sched *s, struct sched_item *it, struct sched_advice *advice)
{
    struct arena a CLEANUP_ARENA;
    struct sched_choice choice;
    struct sched_pod pod = {it->namespace, it->name, it->uid, it->class};

    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct sched_cycle *c = arena_alloc(&a, sizeof *c);
    int rc = -E_NOMEM;
    if (c) {
        sched_cycle_init(c, it->profile, &s->state, &pod, &a);
        c->advice = advice;
        sched_choose(c, it->nominated, &choice);
        if (asking(advice))
            return;
        if (!choice.node && c->error) {
            nominate(s, it, NULL);
            fail(s, it, c->error);
            return;
        }
        if (!choice.node && !a.failed) {
            refuse(s, it, c, &choice);
            return;
        }
        sched_metrics_algorithm(s->metrics, it, loop_realtime_ns(loop_of(s)));
        rc = choice.node ? place(s, it, c, choice.node) : rc;
    }
    if (rc < 0) {
        log_warn("pod %s/%s: %s", it->namespace, it->name, err_text(rc));
        count_attempt(s, it, SCHED_RESULT_ERROR);
        set_failure(s, it, err_text(rc));
        sched_queue_failed(&s->queue, it);
    }
}

static void try_pod(struct sched *s, struct sched_item *it, struct sched_advice *advice)
{
    run_cycle(s, it, advice);
    if (asking(advice))
        extender_chain_run(&s->extender_chain);
    else
        extender_chain_end(&s->extender_chain);
}

static void on_advice(void *ctx, const char *failure)
{
    struct sched *s = ctx;
    struct sched_item *it = sched_queue_find(&s->queue, s->extender_chain.pod->uid);
    wake(s);
    if (it && !failure && it->class == s->extender_chain.class) {
        try_pod(s, it, &s->extender_chain.advice);
        return;
    }
    if (it)
        fail(s, it, failure ? failure : "the pod changed while extenders were being called");
    extender_chain_end(&s->extender_chain);
}

/* No event tells a nominated pod that an eviction has failed, or that another pod has taken its room. */
static void remind_nominated(struct sched *s, int64_t now)
{
    struct map_iter at;
    void *nomination;
    if (now < s->remind_ms)
        return;
    s->remind_ms = now + EXPIRE_EVERY_MS;
    for (map_iter_init(&s->state.nominated, &at); map_iter_next(&s->state.nominated, &at, NULL, &nomination);) {
        struct sched_item *it = sched_queue_find(&s->queue, ((struct sched_nominated *)nomination)->uid);
        if (it && it->due_ms + EXPIRE_EVERY_MS <= now)
            sched_queue_again(&s->queue, it);
    }
}

static void run(void *ctx)
{
    struct sched *s = ctx;
    struct sched_item *it;
    int64_t now = loop_now_ms(loop_of(s));

    if (s->standby || !activity_allowed(loop_of(s)))
        return;
    if (!cache_synced(s->pods) || !cache_synced(s->nodes) || !cache_synced(s->namespaces) || !cache_synced(s->budgets))
        return; /* the caches' synced wakes us */
    remind_nominated(s, now);
    for (int i = 0; i < TURN_PODS && !s->extender_chain.pod && (it = sched_queue_take(&s->queue, now)); i++) {
        struct object *pod = cache_get(s->pods, it->namespace, it->name);
        const struct activity activity = activity_of(pod);
        ACTIVITY_AS(loop_of(s), &activity);
        s->attempted_ms = now;
        it->attempt_ns = loop_realtime_ns(loop_of(s));
        it->first_attempt_ns = it->failures ? it->first_attempt_ns : it->attempt_ns;
        try_pod(s, it, extender_chain_begin(&s->extender_chain, pod, it->class));
        if (loop_should_yield(loop_of(s)))
            break;
    }
    int64_t wait = s->extender_chain.pod ? INT64_MAX : sched_queue_wait(&s->queue, now);
    loop_timer_set(loop_of(s), &s->timer, wait < EXPIRE_EVERY_MS ? wait : EXPIRE_EVERY_MS);
}

static void on_timer(void *ctx)
{
    struct sched *s = ctx;
    sched_state_expire(&s->state, loop_now_ms(loop_of(s)));
    if (loop_now_ms(loop_of(s)) - s->attempted_ms >= CACHES_IDLE_MS) {
        sched_filter_caches_trim(&s->state, 0);
        sched_scopes_trim(&s->state, 0);
    }
    wake(s);
}

/* ---- life ---- */

static int listen(struct sched *s, struct cache_set *caches)
{
    const struct {
        const char *path;
        struct cache **cache;
        struct cache_handlers handlers;
    } all[] = {{"/apis/policy/v1/poddisruptionbudgets", &s->budgets, {NULL, synced}},
               {"/api/v1/namespaces", &s->namespaces, {namespace_changed, synced}},
               {"/api/v1/nodes", &s->nodes, {node_changed, synced}},
               {PODS, &s->pods, {on_pod, synced}}};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof all / sizeof all[0]; i++) {
        rc = cache_set_get(caches, all[i].path, all[i].cache);
        if (rc == 0)
            rc = cache_listen(*all[i].cache, &all[i].handlers, s, &s->listeners[i]);
    }
    return rc < 0 ? rc : cache_index_add(s->budgets, "selects", labels_index_selects);
}

int sched_new(const struct sched_options *o, struct sched **ret_sched, struct err *err)
{
    struct client *c = o->client;
    ACTIVITY(c->loop, .component = COMPONENT);
    if (!activity_allowed(c->loop)) {
        *ret_sched = NULL;
        return 0;
    }
    const struct json *profiles = json_get(o->config, "profiles");
    uint32_t count = json_count(profiles) ? json_count(profiles) : 1;
    struct sched *s = mem_zalloc(sizeof *s + count * sizeof s->profiles[0]);
    if (!s)
        return err_set(err, E_NOMEM, "out of memory");
    s->standby = o->standby;
    s->extenders = (struct extenders){json_get(o->config, "extenders"), c->loop, o->http, NULL};
    s->host = (struct sched_host){
        .client = c, .caches = o->caches, .state = &s->state, .extenders = s->extenders.list, .retry = retry,
        .retry_pod = retry_pod, .zones = o->zones};
    evictions_init(&s->evictions, &s->reports, victim_stays, s);
    reports_init(&s->reports, c);
    failing_keys_init(&s->failing, c->loop, NULL, COMPONENT);
    s->binder = (struct binder){
        .reports = &s->reports, .state = &s->state, .extenders = &s->extenders, .done = on_bound, .ctx = s};
    binder_init(&s->binder);
    sched_queue_init(&s->queue, c->loop, &s->state);
    activity_task_init(c->loop, &s->task, &s->task_callback, run, s);
    activity_timer_init(c->loop, &s->timer, &s->timer_callback, on_timer, s);
    int rc = sched_state_init(&s->state);
    if (rc == 0 && !(s->metrics = sched_metrics_new(s->profiles, count, &s->queue)))
        rc = -E_NOMEM;
    if (rc < 0)
        err_set(err, -rc, "%s", err_text(rc));
    if (rc == 0)
        rc = extenders_init(&s->extenders, err);
    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = sched_profile_init(&s->profiles[s->profile_count++], json_at(profiles, i), &s->host, err);
    if (rc == 0 && (rc = listen(s, o->caches)) < 0)
        err_set(err, -rc, "caches: %s", err_text(rc));
    if (rc < 0) {
        sched_free(s);
        return rc;
    }
    s->extender_chain = (struct extender_chain){
        .extenders = &s->extenders, .pods = s->pods, .nodes = s->nodes, .state = &s->state, .done = on_advice, .ctx = s};
    *ret_sched = s;
    return 0;
}

void sched_free(struct sched *s)
{
    if (!s)
        return;
    ACTIVITY(loop_of(s), .component = COMPONENT);
    extender_chain_end(&s->extender_chain);
    extenders_done(&s->extenders);
    reports_done(&s->reports);
    evictions_done(&s->evictions);
    binder_done(&s->binder);
    failing_keys_done(&s->failing);
    for (size_t i = 0; i < sizeof s->listeners / sizeof s->listeners[0]; i++)
        cache_unlisten(s->listeners[i]);
    loop_task_cancel(&s->task);
    loop_timer_cancel(loop_of(s), &s->timer);
    sched_queue_done(&s->queue);
    while (s->profile_count)
        sched_profile_done(&s->profiles[--s->profile_count]);
    sched_state_done(&s->state);
    mem_free(s->metrics);
    mem_free(s);
}

void sched_activate(struct sched *s)
{
    s->standby = false;
    wake(s);
}

int sched_try_moves(struct sched *s, struct arena *a, const char *const *uids, size_t count, const char **ret_refusals)
{
    struct sched_move *moves = arena_zalloc(a, count * sizeof *moves);
    const bool decides = s && !s->standby && !json_count(s->extenders.list);
    if (!moves)
        return -E_NOMEM;
    for (size_t i = 0; i < count; i++) {
        struct sched_placed *p = decides ? map_get(&s->state.placed, str_of(uids[i])) : NULL;
        moves[i].profile = p && !p->ending ? profile_of(s, p->class->tree) : NULL;
        moves[i].pod = moves[i].profile ? p : NULL;
    }
    if (decides)
        sched_moves_try(&s->state, a, moves, count);
    for (size_t i = 0; i < count; i++) {
        ret_refusals[i] = moves[i].pod ? moves[i].refusal : "another scheduler or an extender places its replacement";
        if (!ret_refusals[i] && !moves[i].to)
            return -E_NOMEM;
    }
    return 0;
}

void sched_write_metrics(const struct sched *s, struct buf *out)
{
    if (!s)
        return;
    ACTIVITY(s->host.client->loop, .component = COMPONENT);
    sched_metrics_write(s->metrics, out);
}
