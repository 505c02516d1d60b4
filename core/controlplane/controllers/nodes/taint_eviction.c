/*
 * Taint eviction controller: deletes a pod whose node has a NoExecute taint that the pod does not
 * tolerate, or no longer does. Keys: "/NODE" dates the node's taints, "NAMESPACE/POD" decides on
 * one pod, so that a pod that cannot be deleted holds up no other. Source: kubernetes.io, "Taints
 * and Tolerations"; upstream's pkg/controller/tainteviction.
 */
#include "controlplane/controllers/ctl_int.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_list_index.h"
#include "lib/codec/taint.h"

#define COMPONENT   "taint-eviction-controller"
#define NOT_READY   "node.kubernetes.io/not-ready"
#define UNREACHABLE "node.kubernetes.io/unreachable"
#define NEVER       INT64_MAX

enum { WAIT_MAX_S = 60 }; /* the clock may be set meanwhile */

struct eviction {
    struct ctl_unit unit;
    struct cache *nodes, *pods;
    /* Name of a node -> JSON: its NoExecute taints, each with "since" in Unix seconds. An empty
     * list marks a node that has just got its first. */
    struct map tainted;
    struct map scheduled; /* keys of the pods that have a deadline */
};

/* ---- nodes ---- */

static bool is_no_execute(const struct json *taint)
{
    return str_is(json_path_str(taint, "effect"), "NoExecute");
}

/* A taint counts from when it was seen to arrive, or from timeAdded if it is older than this
 * leader. A node that alternates between not ready and unreachable has been failing all along. */
static int64_t since_s(const struct json *taint, struct json_list_index *before, int64_t now_s)
{
    const char *key = json_path_cstr(taint, "key");
    const struct json *known = json_list_index_get(before, str_of(key));
    const int64_t added_s = before->list ? 0 : ctl_time(json_get(taint, "timeAdded"));
    if (!known && (cstr_eq(key, NOT_READY) || cstr_eq(key, UNREACHABLE)))
        known =
            json_list_index_get(before, str_of(cstr_eq(key, NOT_READY) ? UNREACHABLE : NOT_READY));
    return json_path_i64(known, "since", added_s && added_s < now_s ? added_s : now_s);
}

static int note_taints(struct eviction *e, const char *node, const struct json *taints)
{
    char *text = ctl_text(taints);
    void *replaced = NULL;
    int rc = text ? map_set(&e->tainted, str_of(node), text, &replaced) : -E_NOMEM;
    mem_free(rc < 0 ? text : replaced);
    return rc;
}

static bool enqueue_pod(void *unit, struct object *pod)
{
    ctl_enqueue_self(unit, NULL, pod);
    return true;
}

static int reconcile_node(struct eviction *e, struct plan *p, const char *name)
{
    struct arena *a = plan_arena(p);
    const struct json *node = object_json(cache_get(e->nodes, "", name), a);
    const char *noted = map_get(&e->tainted, str_of(name));
    const struct json *before = noted ? ctl_tree(a, noted) : NULL;
    CLEANUP_JSON_LIST_INDEX struct json_list_index by_key = json_list_index_of(before, "key");
    struct json *taints = json_new(a, JSON_ARRAY);
    for (const struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next)
        if (is_no_execute(t))
            json_set_i64(a, json_append(a, taints, json_clone(a, t)), "since",
                         since_s(t, &by_key, plan_now_s(p)));
    if (a->failed)
        return -E_NOMEM;
    if (!json_count(taints))
        mem_free(map_remove(&e->tainted, str_of(name)));
    if (before ? json_equal(before, taints) : !json_count(taints))
        return 0;
    cache_index_each(e->pods, "node", name, enqueue_pod, e);
    return json_count(taints) ? note_taints(e, name, taints) : 0;
}

/* ---- pods ---- */

/* Of several tolerations that match a taint, the first counts. */
static int64_t seconds_left(const struct json *pod, struct tolerations *tolerations,
                            const struct json *taint, int64_t now_s)
{
    const struct json *t = tolerations_find(tolerations, taint);
    const int64_t seconds = t ? json_path_i64(t, "tolerationSeconds", NEVER) : 0;
    if (seconds <= 0 || seconds == NEVER)
        return seconds;
    int64_t start_s = ctl_time(json_get(condition_find(pod, "PodScheduled"), "lastTransitionTime"));
    if (!start_s)
        start_s = ctl_time(json_path(pod, "metadata.creationTimestamp"));
    if (start_s < json_path_i64(taint, "since", 0))
        start_s = json_path_i64(taint, "since", 0);
    return start_s < now_s ? seconds - (now_s - start_s) : seconds;
}

/* The taints as they were dated, unless the node has lost them since. */
static int64_t pod_seconds_left(const struct eviction *e, struct plan *p, const struct json *pod)
{
    struct arena *a = plan_arena(p);
    const char *name = json_path_cstr(pod, "spec.nodeName");
    const char *noted = map_get(&e->tainted, str_of(name));
    const struct json *dated = noted ? ctl_tree(a, noted) : NULL;
    const struct json *node = dated ? object_json(cache_get(e->nodes, "", name), a) : NULL;
    CLEANUP_JSON_LIST_INDEX struct json_list_index by_key = json_list_index_of(dated, "key");
    CLEANUP_TOLERATIONS struct tolerations tolerations = {.list =
                                                              json_path(pod, "spec.tolerations")};
    int64_t least = NEVER;
    for (struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next) {
        if (!is_no_execute(t))
            continue;
        json_set_i64(a, t, "since", since_s(t, &by_key, plan_now_s(p)));
        const int64_t left = seconds_left(pod, &tolerations, t, plan_now_s(p));
        least = left < least ? left : least;
    }
    return least;
}

static void tell(struct plan *p, const struct object *o, const struct json *pod, const char *what)
{
    const char *message = arena_printf(plan_arena(p), "%s Pod %s/%s", what, o->namespace, o->name);
    if (message)
        plan_event(p, pod, "Normal", "TaintManagerEviction", COMPONENT, message);
}

static int reconcile_pod(struct eviction *e, struct plan *p, const char *key,
                         const struct object *o)
{
    const struct json *pod = o && !o->deleting ? object_json(o, plan_arena(p)) : NULL;
    const int64_t left_s = pod_seconds_left(e, p, pod);
    const bool had_deadline = map_remove(&e->scheduled, str_of(key));
    if (left_s == NEVER) {
        if (had_deadline && pod)
            tell(p, o, pod, "Cancelling deletion of");
        return 0;
    }
    if (left_s > 0) {
        plan_requeue(p, 1000 * (left_s < WAIT_MAX_S ? left_s : WAIT_MAX_S));
        return map_set(&e->scheduled, str_of(key), e, NULL);
    }
    const char *path = ctl_object_path(plan_arena(p), NULL, "v1", "pods", pod, NULL);
    if (!path)
        return -E_NOMEM;
    ctl_pod_disrupt(p, e->pods, o, pod, "DeletionByTaintManager",
                    "Taint manager: deleting due to NoExecute taint", false);
    plan_barrier(p);
    plan_delete(p, path, o, NULL, e->pods);
    tell(p, o, pod, "Marking for deletion");
    return 0;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct eviction *e = ctx;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    return ns[0] ? reconcile_pod(e, p, key, cache_get(e->pods, ns, name))
                 : reconcile_node(e, p, name);
}

/* ---- changes ---- */

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct eviction *e = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *name = (new ? new : old)->name;
    const struct json *t = json_first(json_path(object_read(new, &a), "spec.taints"));
    while (t && !is_no_execute(t))
        t = t->next;
    const bool noted = map_has(&e->tainted, str_of(name));
    if (old && t && !noted) /* without memory, timeAdded counts */
        (void)!note_taints(e, name, json_new(&a, JSON_ARRAY));
    if (t || noted)
        ctl_enqueue_self(unit, old, new);
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct eviction *e = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (new && !new->deleting &&
        e->tainted.count &&map_has(&e->tainted,
                                   json_path_str(object_read(new, &a), "spec.nodeName")))
        ctl_enqueue_self(unit, old, new);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct eviction *)u)->tainted, mem_free);
    map_done(&((struct eviction *)u)->scheduled, NULL);
}

int taint_eviction_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct eviction), "taint-eviction", reconcile, &u);
    if (rc < 0)
        return rc;
    struct eviction *e = (struct eviction *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &e->nodes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed, &e->pods);
    return rc < 0 ? rc : cache_index_add(e->pods, "node", ctl_index_pod_node);
}
