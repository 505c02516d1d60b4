/*
 * PodDisruptionBudgets: how many of their pods may be evicted now. Evictions spend
 * status.disruptionsAllowed and note the pod in status.disruptedPods; here both are counted anew
 * whenever pods or their controllers change.
 *
 * Percentages and maxUnavailable are of the pods that there should be: what the pods' controllers are
 * scaled to. The built-in ones are known from caches, others are asked for their scale.
 *
 * Source: kubernetes.io, "Specifying a Disruption Budget"; upstream's pkg/controller/disruption.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "controlplane/controllers/objects/graph.h"
#include "controlplane/controllers/objects/question.h"
#include "controlplane/controllers/scaling/target.h"
#include "controlplane/controllers/workloads/disruption_counts.h"
#include "lib/codec/condition.h"

enum { DELETION_S = 120, CLOCKS_APART_S = 60, SCALE_BYTES = LIMIT_BODY_BYTES, RETRY_MS = 1000, FAILED_RETRY_MS = 15 * 1000 };

struct disruption {
    struct selecting selecting;
    struct selector_index by_owner; /* selections, under the uids of their pods' controllers */
    struct cache *budgets, *sets, *statefuls, *controllers, *deployments, *definitions;
    struct questions questions; /* uid: of the controller whose scale is asked */
};

/* One look at a budget. */
struct look {
    struct disruption *unit;
    struct arena *a;
    struct plan *plan;
    const char *key, *ns;
    const struct json *budget;
    int64_t revision; /* of the budget */
    struct disruption_counts *disruption_counts;
    bool by_scale;  /* else it is about a number of pods, and nobody is asked */
    int64_t scales; /* of the pods' controllers together */
    bool has_unknown_scale; /* of one of them, such as an operator's custom resource */
    int64_t expected, wanted, healthy;
    bool waits;          /* for the answer to a question */
    const char *failure; /* why it cannot be said how many pods there should be; NULL: it can */
};

/* ---- how many there should be ---- */

static void on_scale(void *ctx, const struct client_reply *r)
{
    struct question *q = ctx;
    if (!question_take(q, r->rc))
        return;
    buf_append_str(&q->text, r->body);
    question_answered(q);
}

static struct question *find_question(struct look *l, const char *uid)
{
    struct question *q;
    LIST_EACH(q, &l->unit->questions.all, link)
    if (cstr_eq(q->key, l->key) && cstr_eq(q->uid, uid))
        return q;
    return NULL;
}

static void ask_scale(struct look *l, const char *path, const char *uid)
{
    struct client_request get = {.method = "GET", .path = path};
    struct question *q = question_new(&l->unit->questions, l->key, uid, SCALE_BYTES);
    l->waits = true;
    if (!q || client_do(&l->unit->selecting.unit.client, &get, on_scale, q, &q->call) < 0) {
        if (q)
            question_free(q);
        plan_requeue(l->plan, RETRY_MS);
    }
}

static char *scale_path(struct look *l, const struct json *owner)
{
    const struct graph *g = l->unit->selecting.unit.ctl->graph;
    const struct graph_resource *r = g ? graph_find(g, owner) : NULL;
    if (!r || r->type.origin != GRAPH_AGGREGATED)
        return scaling_path(l->a, l->unit->definitions, l->ns, owner);
    const char *path = graph_path(l->a, r, l->ns, json_path_cstr(owner, "name"));
    return path ? arena_printf(l->a, "%s/scale", path) : NULL;
}

/* spec.replicas of an owner that is in no cache of ours; -1: not known (yet). */
static int64_t asked_scale(struct look *l, const struct json *owner)
{
    const char *uid = json_path_cstr(owner, "uid");
    struct question *q = find_question(l, uid);
    struct json *scale = NULL;
    if (q && !q->answered) {
        l->waits = true;
        return -1;
    }
    if (q && q->rc == 0 && !q->text.failed && json_parse(l->a, buf_str(&q->text), NULL, &scale, NULL) == 0) {
        struct str found = json_path_str(scale, "metadata.uid"); /* another may have taken its name */
        return !found.n || str_is(found, uid) ? json_path_i64(scale, "spec.replicas", 0) : -1;
    }
    char *path = q || !l->by_scale ? NULL : scale_path(l, owner);
    if (path)
        ask_scale(l, path, uid);
    return -1;
}

static const struct json *cached(struct look *l, struct arena *a, const struct cache *cache, const struct json *owner)
{
    struct object *o = cache_get(cache, l->ns, json_path_cstr(owner, "name"));
    return o && cstr_eq(o->uid, json_path_cstr(owner, "uid")) ? object_json(o, a) : NULL;
}

/* The pods' controller, or the Deployment above it; *ret_replicas: what it is scaled to, or -1. */
static const char *scaled(struct look *l, const struct json *owner, int64_t *ret_replicas)
{
    struct disruption *d = l->unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *kind = json_path_cstr(owner, "kind");
    bool is_set = cstr_eq(kind, "ReplicaSet");
    const struct json *o = is_set ? cached(l, &a, d->sets, owner)
                           : cstr_eq(kind, "StatefulSet")           ? cached(l, &a, d->statefuls, owner)
                           : cstr_eq(kind, "ReplicationController") ? cached(l, &a, d->controllers, owner)
                                                                    : NULL;
    const struct json *above = is_set ? ctl_controller_of(o) : NULL;
    const struct json *deployment =
        above && cstr_eq(json_path_cstr(above, "kind"), "Deployment") ? cached(l, &a, d->deployments, above) : NULL;
    o = deployment ? deployment : o;
    *ret_replicas = o ? json_path_i64(o, "spec.replicas", 1) : asked_scale(l, owner);
    l->a->failed |= a.failed;
    const char *uid = arena_strdup(l->a, json_path_cstr(deployment ? above : owner, "uid"));
    return uid ? uid : "";
}

static void sum_scales(struct look *l)
{
    struct map seen = {0};
    struct map_iter it;
    void *value;
    map_iter_init(&l->disruption_counts->owners, &it);
    while (map_iter_next(&l->disruption_counts->owners, &it, NULL, &value)) {
        const struct disruption_owner *owner = value;
        int64_t replicas = -1;
        const char *uid = scaled(l, ctl_tree(l->a, owner->reference), &replicas);
        if (map_has(&seen, str_of(uid)))
            continue;
        l->a->failed |= map_set(&seen, str_of(uid), l, NULL) < 0;
        if (replicas < 0 && !l->waits && l->by_scale)
            l->failure = arena_printf(l->a, "found no controllers for pod \"%s\"", disruption_counts_any_pod(owner));
        l->scales += replicas < 0 ? 0 : replicas;
        l->has_unknown_scale |= replicas < 0;
    }
    map_done(&seen, NULL);
}

/* Without a number no pod is expected, and so none may be evicted. */
static bool has_number(const struct json *budget)
{
    return !json_absent(json_path(budget, "spec.maxUnavailable")) || !json_absent(json_path(budget, "spec.minAvailable"));
}

static void count_expected(struct look *l)
{
    const struct json *spec = json_get(l->budget, "spec"), *max = json_get(spec, "maxUnavailable"),
                      *min = json_get(spec, "minAvailable");
    l->by_scale = !json_absent(max) || json_is(min, JSON_STRING);
    sum_scales(l);
    l->expected = l->by_scale ? l->scales : has_number(l->budget) ? l->disruption_counts->pods : 0;
    if (!json_absent(max))
        l->wanted = l->expected - ctl_int_or_percent(max, l->expected, true, 0);
    else
        l->wanted = ctl_int_or_percent(min, l->expected, true, 0);
    l->wanted = l->wanted < 0 ? 0 : l->wanted;
}

/* ---- how many there are ---- */

/* A StatefulSet's next pod has the name of the evicted one. */
static bool is_successor(struct look *l, const char *name, int64_t evicted_s)
{
    const struct object *o = cache_get(l->unit->selecting.pods, l->ns, name);
    return o && o->resource_version > l->revision &&
           ctl_time(json_path(object_json(o, l->a), "metadata.creationTimestamp")) >= evicted_s;
}

static void report_not_deleted(struct look *l, const char *name)
{
    const struct json *pod = object_json(cache_get(l->unit->selecting.pods, l->ns, name), l->a);
    if (pod)
        plan_event(l->plan, pod, "Warning", "NotDeleted", DISRUPTION_COMPONENT,
                   arena_printf(l->a, "PodDisruptionBudget %s allowed the pod's eviction, but the pod was not deleted", l->key));
}

/* Pods that were evicted and still look alive are not counted, for two minutes. The time is another
 * node's, so it decides nothing until the pod cache has reached the budget's revision. */
static struct json *count_healthy(struct look *l, const struct selection *s)
{
    struct json *disrupted = json_new(l->a, JSON_OBJECT);
    bool stale = cache_revision(l->unit->selecting.pods) < l->revision;
    l->healthy = l->disruption_counts->healthy;
    for (const struct json *e = json_first(json_path(l->budget, "status.disruptedPods")); e; e = e->next) {
        const struct disruption_pod *pod = disruption_counts_find(s, e->key.p);
        int64_t left = ctl_time(e) + DELETION_S - plan_now_s(l->plan);
        bool expired = left <= 0 || left > DELETION_S + CLOCKS_APART_S;
        /* A key with a NUL in it is not the name of the pod that it starts with. */
        if (!pod || !str_is(e->key, pod->name) || pod->deleting || is_successor(l, e->key.p, ctl_time(e)))
            continue;
        if (expired && !stale) {
            report_not_deleted(l, e->key.p);
            continue;
        }
        json_set_key(l->a, disrupted, e->key, json_clone(l->a, e));
        plan_requeue(l->plan, expired ? RETRY_MS : left * 1000);
        l->healthy -= pod->healthy;
    }
    ASSERT(l->healthy >= 0);
    return disrupted;
}

/* ---- what a drain would wait for without end ---- */

static void tell(struct look *l, const char *type, const char *reason, const char *message)
{
    ctl_tell_once(&l->disruption_counts->told, l->plan, l->budget, type, reason, DISRUPTION_COMPONENT, message);
}

/* Operators hold a pod back with a budget until its node is cordoned. Then they move its role to
 * another pod, as CloudNativePG does with a primary, or remove the budget. */
static bool may_be_released(const struct look *l)
{
    return l->has_unknown_scale || ctl_controller_of(l->budget);
}

static void warn(struct look *l)
{
    struct disruption_counts *t = l->disruption_counts;
    int64_t planned = l->scales + t->unmanaged, most = l->by_scale || planned > t->active ? planned : t->active;
    const char *field = json_path(l->budget, "spec.maxUnavailable") ? "raise spec.maxUnavailable" : "lower spec.minAvailable";
    if (t->rival && map_has(&l->unit->selecting.selections, str_of(t->rival)))
        tell(l, "Warning", "DrainBlocked",
             arena_printf(l->a, "Pods that PodDisruptionBudget %s also selects cannot be evicted: change "
                                "spec.selector so that each pod has only one budget", t->rival));
    else if (!t->pods)
        tell(l, "Normal", "NoPods", "No matching pods found");
    else if (!has_number(l->budget))
        tell(l, "Warning", "DrainBlocked",
             "A budget without spec.minAvailable or spec.maxUnavailable allows no eviction: set one of them");
    else if (l->by_scale && t->unmanaged)
        tell(l, "Warning", "UnmanagedPods",
             "Pods without a controller are not counted for a percentage or for spec.maxUnavailable: set "
             "spec.minAvailable to a number, or exclude them from spec.selector");
    else if (!may_be_released(l) && most > 0 && l->wanted >= most)
        tell(l, "Warning", "DrainBlocked",
             arena_printf(l->a, "%lld of %lld pods must stay available, so none can ever be evicted and draining "
                                "their nodes will hang: %s, or run more replicas", (long long)l->wanted, (long long)most, field));
    else
        map_done(&t->told, NULL);
    mem_free(t->rival);
    t->rival = NULL;
}

/* ---- status ---- */

static void set_condition(struct look *l, struct json *status, int64_t allowed, int64_t generation)
{
    const char *reason = l->failure ? "SyncFailed" : allowed > 0 ? "SufficientPods" : "InsufficientPods";
    const struct condition_update update = {
        .type = "DisruptionAllowed", .status = condition_status(allowed > 0), .reason = reason,
        .message = l->failure ? l->failure : "", .generation = generation,
        .now = plan_now_text(l->plan)};
    condition_set(l->a, status, &update);
}

static void write_status(struct look *l, const struct selection *s)
{
    struct json *disrupted = count_healthy(l, s), *budget = json_clone(l->a, l->budget);
    struct json *status = json_object_at(l->a, budget, "status");
    const struct json *before = json_get(l->budget, "status");
    int64_t generation = json_path_i64(budget, "metadata.generation", 0);
    int64_t allowed = l->healthy - l->wanted;
    if (l->expected <= 0 || allowed < 0 || l->failure)
        allowed = 0;
    json_set_i64(l->a, status, "disruptionsAllowed", allowed);
    if (!l->failure) {
        json_set_i64(l->a, status, "currentHealthy", l->healthy);
        json_set_i64(l->a, status, "desiredHealthy", l->wanted);
        json_set_i64(l->a, status, "expectedPods", l->expected);
        json_set_i64(l->a, status, "observedGeneration", generation);
        json_set(l->a, status, "disruptedPods", disrupted);
        if (!json_count(disrupted))
            json_remove(status, "disruptedPods");
    }
    set_condition(l, status, allowed, json_path_i64(status, "observedGeneration", 0));
    if (l->failure) /* the scale of other kinds is not watched */
        plan_requeue(l->plan, FAILED_RETRY_MS);
    char *path = ctl_object_path(l->a, "policy", "v1", "poddisruptionbudgets", budget, "status");
    if (!path || json_equal(before, status)) {
        warn(l);
        return;
    }
    plan_update(l->plan, path, budget, l->unit->budgets);
    if (l->failure)
        plan_event(l->plan, l->budget, "Warning", "CalculateExpectedPodCountFailed", DISRUPTION_COMPONENT,
                   arena_printf(l->a, "Failed to calculate the number of expected pods: %s", l->failure));
}

static void forget_answers(struct look *l)
{
    struct question *q, *next;
    LIST_EACH_SAFE(q, next, &l->unit->questions.all, link)
    if (q->answered && cstr_eq(q->key, l->key))
        question_free(q);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct look l = {.unit = ctx, .a = a, .plan = p, .key = key};
    const char *name;
    int rc = controller_key(a, key, &l.ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(l.unit->budgets, l.ns, name);
    l.budget = object_json(o, a);
    if (l.budget) {
        struct selection *s;
        uint64_t basis = str_hash(str_of(o->uid)) + (uint64_t)json_path_i64(l.budget, "metadata.generation", 0);
        rc = selection_open(&l.unit->selecting, key, l.budget, false, basis, &s);
        if (rc == 0)
            rc = selection_refresh(s, p, disruption_counts_read, &(struct disruption_reader){&l.unit->by_owner, p});
        if (rc <= 0)
            return rc;
        l.disruption_counts = s->state;
        l.disruption_counts->listed = true;
        l.revision = o->resource_version;
        count_expected(&l);
        if (l.waits)
            return 0;
        write_status(&l, s);
    } else {
        selection_close(&l.unit->selecting, key);
    }
    forget_answers(&l);
    return 0;
}

/* ---- what changes them ---- */

static void enqueue_selection(void *unit, void *selection)
{
    controller_enqueue(((struct ctl_unit *)unit)->controller, ((struct selection *)selection)->key);
}

static bool enqueue_by_owner(void *unit, struct object *owner)
{
    selector_index_each(&((struct disruption *)unit)->by_owner, owner->uid, enqueue_selection, unit);
    return true;
}

static bool same_scale(const struct object *old, const struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return old && new && cstr_eq(old->uid, new->uid) && cstr_eq(old->controller_uid, new->controller_uid) &&
           json_path_i64(object_json(old, &a), "spec.replicas", -1) == json_path_i64(object_read(new, &a), "spec.replicas", -2);
}

static void owner_changed(void *unit, struct object *old, struct object *new)
{
    struct disruption *d = unit;
    struct object *o = new ? new : old;
    if (!d->selecting.members.count || same_scale(old, new))
        return;
    enqueue_by_owner(d, o);
    cache_index_each(d->sets, "controller", o->uid, enqueue_by_owner, d);
}

static void done(struct ctl_unit *u)
{
    questions_done(&((struct disruption *)u)->questions, &u->client);
    selecting_done(u);
}

int disruption_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct disruption), "disruption", reconcile, &u);
    if (rc < 0)
        return rc;
    struct disruption *d = (struct disruption *)u;
    questions_init(&d->questions, u->client.loop, u->controller);
    d->selecting.state_size = sizeof(struct disruption_counts);
    d->selecting.state_done = disruption_counts_done;
    rc = selecting_init(&d->selecting);
    u->done = done;
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/policy/v1/poddisruptionbudgets", ctl_enqueue_self, &d->budgets);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/apps/v1/statefulsets", owner_changed, &d->statefuls);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/apps/v1/replicasets", owner_changed, &d->sets);
    if (rc == 0)
        rc = cache_index_add(d->sets, "controller", cache_index_controller);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/replicationcontrollers", owner_changed, &d->controllers);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/apps/v1/deployments", owner_changed, &d->deployments);
    return rc ? rc : scaling_definitions(u, &d->definitions);
}
