/* Making, finding and giving up the pods of a workload. See pods.h. */
#include "controlplane/controllers/workloads/pods.h"

#include "kube/client/plan_outcome.h"
#include "lib/base/limits.h"
#include "kube/client/ordered.h"
#include "lib/codec/json_list_index.h"

/* ---- who is concerned ---- */

static bool enqueue_one(void *ctx, struct object *o)
{
    struct workload *w = ctx;
    controller_enqueue_object(w->unit.controller, o);
    return true;
}

static const struct json *selector_of(const struct workload_kind *kind, struct arena *a, const struct json *owner)
{
    const struct json *own = json_path(owner, "spec.selector");
    if (!kind->plain_selector)
        return own;
    struct json *selector = json_new(a, JSON_OBJECT);
    json_set(a, selector, "matchLabels", own ? json_clone(a, own) : json_new(a, JSON_OBJECT));
    return selector;
}

struct orphan {
    struct workload *workload;
    struct arena arena;
    const struct json *labels;
};

static bool enqueue_who_selects(void *ctx, struct object *o)
{
    struct orphan *orphan = ctx;
    struct json *owner = object_json(o, &orphan->arena);
    /* Out of memory: it is asked itself. */
    if (!owner || ctl_selects(selector_of(orphan->workload->kind, &orphan->arena, owner), orphan->labels))
        enqueue_one(orphan->workload, o);
    return true;
}

static void orphan_changed(struct workload *w, const struct object *pod)
{
    struct orphan orphan = {.workload = w};
    arena_init(&orphan.arena, LIMIT_RECONCILE_ARENA);
    const struct json *tree = object_read(pod, &orphan.arena);
    orphan.labels = json_path(tree, "metadata.labels");
    labels_candidate_selectors(w->owners, tree, enqueue_who_selects, &orphan);
    arena_done(&orphan.arena);
}

void workload_pod_changed(void *unit, struct object *old, struct object *new)
{
    struct workload *w = unit;
    if (old && old->controller_uid[0] && !(new && cstr_eq(old->controller_uid, new->controller_uid)))
        cache_index_each(w->owners, "uid", old->controller_uid, enqueue_one, w);
    if (new && new->controller_uid[0])
        cache_index_each(w->owners, "uid", new->controller_uid, enqueue_one, w);
    else if (new && !new->deleting && cache_count(w->owners))
        orphan_changed(w, new);
}

int workload_new(struct ctl *c, size_t size, const char *name, const struct workload_kind *kind,
                 controller_reconcile_fn *reconcile,
                 void (*pod_changed)(void *unit, struct object *old, struct object *new),
                 struct workload **ret_workload)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, size, name, reconcile, &u);
    if (rc < 0)
        return rc;
    struct workload *w = (struct workload *)u;
    w->kind = kind;
    rc = ctl_unit_listen(u, kind->collection, ctl_enqueue_self, &w->owners);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed ? pod_changed : workload_pod_changed, &w->pods);
    if (rc == 0)
        rc = cache_index_add(w->owners, "uid", ctl_index_uid);
    if (rc == 0)
        rc = cache_index_add(w->owners, "selects", labels_index_selects);
    if (rc == 0)
        rc = cache_index_add(w->pods, "controller", cache_index_controller);
    if (rc == 0)
        rc = cache_index_add(w->pods, "orphan", labels_index_orphan);
    if (rc == 0)
        *ret_workload = w;
    return rc;
}

/* ---- making and deleting ---- */

struct ctl_claimant workload_claimant(const struct workload *w, struct plan *p, const struct json *owner)
{
    return (struct ctl_claimant){
        .cache = w->pods,
        .resource = "pods",
        .owner = owner,
        .api_version = w->kind->api_version,
        .kind = w->kind->kind,
        .selector = selector_of(w->kind, plan_arena(p), owner),
        .member = w->kind->member,
        .skips_finished = w->kind->skips_finished,
        .finalizer = w->kind->finalizer,
    };
}

/* Among ten thousand pods some would get the same name by chance. */
static char *free_name(const struct workload *w, struct arena *a, const char *ns, const char *prefix)
{
    char *name = ctl_random_name(w->unit.ctl, a, prefix);
    for (int tries = 0; tries < 8 && name && cache_get(w->pods, ns, name); tries++)
        name = ctl_random_name(w->unit.ctl, a, prefix);
    return name;
}

struct json *workload_pod(const struct workload *w, struct plan *p, const struct json *owner,
                          const struct json *template)
{
    struct arena *a = plan_arena(p);
    const char *name = json_path_cstr(owner, "metadata.name"), *ns = json_path_cstr(owner, "metadata.namespace");
    struct json *pod = json_new(a, JSON_OBJECT), *meta = json_object_at(a, pod, "metadata");
    char *pod_name = free_name(w, a, ns, name), *prefix = arena_printf(a, "%s-", name);
    if (!pod_name || !prefix)
        return NULL;
    json_set_cstr(a, pod, "apiVersion", "v1");
    json_set_cstr(a, pod, "kind", "Pod");
    json_set_cstr(a, meta, "name", pod_name);
    json_set_cstr(a, meta, "generateName", prefix);
    json_set_cstr(a, meta, "namespace", ns);
    static const char *const taken[] = {"labels", "annotations", "finalizers"};
    for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++) {
        const struct json *from = json_get(json_get(template, "metadata"), taken[i]);
        if (!json_absent(from))
            json_set(a, meta, taken[i], json_clone(a, from));
    }
    json_append(a, json_array_at(a, meta, "ownerReferences"),
                ctl_owner_reference(a, w->kind->api_version, w->kind->kind, name,
                                    json_path_cstr(owner, "metadata.uid")));
    json_set(a, pod, "spec", json_clone(a, json_get(template, "spec")));
    return pod;
}

void workload_create(const struct workload *w, struct plan *p, const struct json *owner, const struct json *pod)
{
    struct arena *a = plan_arena(p);
    char *path = client_path(a, NULL, "v1", json_path_cstr(owner, "metadata.namespace"), "pods", NULL, NULL);
    char *message = arena_printf(a, "Created pod: %s", json_path_cstr(pod, "metadata.name"));
    if (!path || !message)
        return; /* the arena's failure fails the reconcile */
    plan_create(p, path, pod, w->pods, PLAN_TOLERATE_NOTHING);
    plan_event_done(p, owner, "SuccessfulCreate", w->kind->component, message);
    plan_event_failed(p, owner, "FailedCreate", w->kind->component, "Error creating");
    plan_may_be_refused(p);
}

void workload_delete(const struct workload *w, struct plan *p, const struct json *owner, const struct ctl_item *pod)
{
    struct arena *a = plan_arena(p);
    const struct object *o = pod->object;
    char *path = client_path(a, NULL, "v1", o->namespace, "pods", o->name, NULL);
    char *message = arena_printf(a, "Deleted pod: %s", o->name);
    if (!path || !message)
        return;
    plan_delete(p, path, o, NULL, w->pods);
    plan_event_done(p, owner, "SuccessfulDelete", w->kind->component, message);
    plan_event_failed(p, owner, "FailedDelete", w->kind->component, "Error deleting");
}

bool workload_pauses(struct plan *p, int64_t made_s, int64_t pause_s)
{
    int64_t age_s = plan_now_s(p) - made_s;
    if (age_s >= pause_s || age_s <= -pause_s) /* a clock that is far ahead holds nothing up */
        return false;
    plan_requeue(p, (pause_s - age_s) * 1000);
    return true;
}

void workload_pace(struct plan *p, int64_t i)
{
    if (i > 0 && (i & (i + 1)) == 0)
        plan_barrier(p);
}

bool workload_has_room(struct plan *p, int64_t i)
{
    if (i == 0 || plan_arena(p)->used_bytes < LIMIT_RECONCILE_ARENA / 4)
        return true;
    plan_requeue(p, 1);
    return false;
}

/* ---- which pods go first ---- */

static int64_t deletion_cost(const struct json *pod)
{
    struct json *notes = json_path(pod, "metadata.annotations");
    int64_t cost = 0;
    if (str_to_i64(json_str(json_get(notes, "controller.kubernetes.io/pod-deletion-cost")), &cost) < 0)
        return 0;
    return cost;
}

static bool is_sidecar(struct json_list_index *init_containers, struct str name)
{
    return cstr_eq(json_path_cstr(json_list_index_get(init_containers, name), "restartPolicy"),
                   "Always");
}

static int64_t restarts(const struct json *pod, bool of_sidecars)
{
    const char *list = of_sidecars ? "status.initContainerStatuses" : "status.containerStatuses";
    CLEANUP_JSON_LIST_INDEX struct json_list_index init =
        json_list_index_of(json_path(pod, "spec.initContainers"), "name");
    int64_t most = 0;
    for (struct json *c = json_first(json_path(pod, list)); c; c = c->next) {
        int64_t n = json_path_i64(c, "restartCount", 0);
        if (n > most && (!of_sidecars || is_sidecar(&init, json_path_str(c, "name"))))
            most = n;
    }
    return most;
}

struct workload_standing workload_standing_of(const struct json *pod, const char *uid)
{
    const char *phase = json_path_cstr(pod, "status.phase");
    bool ready = ctl_pod_ready(pod);
    return (struct workload_standing){
        .assigned = json_path_cstr(pod, "spec.nodeName")[0] != 0,
        .phase = cstr_eq(phase, "Pending") ? 0 : cstr_eq(phase, "Running") ? 2 : 1,
        .ready = ready,
        .cost = deletion_cost(pod),
        .ready_since = ready ? ctl_time(json_get(ctl_condition(pod, "Ready"), "lastTransitionTime")) : 0,
        .restarts = -restarts(pod, false),
        .sidecar_restarts = -restarts(pod, true),
        .created = ctl_time(json_path(pod, "metadata.creationTimestamp")),
        .chance = str_hash_stable(str_of(uid)),
    };
}

static int magnitude(int64_t seconds)
{
    return seconds > 0 ? 64 - __builtin_clzll((unsigned long long)seconds) : 0;
}

/* Times count by their order of magnitude, and then it is chance that decides: else a whole zone that was
 * filled last would be emptied. */
void workload_rank(const struct workload_standing *s, int64_t now_s, char to[WORKLOAD_RANK_BYTES])
{
    to[0] = (char)s->assigned;
    to[1] = (char)s->phase;
    to[2] = (char)s->ready;
    ordered_put_i64(to + 3, s->cost);
    ordered_put_i64(to + 11, s->beside);
    to[19] = (char)magnitude(now_s - s->ready_since);
    ordered_put_i64(to + 20, s->restarts);
    ordered_put_i64(to + 28, s->sidecar_restarts);
    to[36] = (char)magnitude(now_s - s->created);
    ordered_put_i64(to + 37, (int64_t)s->chance);
}
