/*
 * Pods leave a node that has a NoExecute taint which they do not tolerate, at once or when the time
 * that they tolerate it is over. A pod stays only as long as every such taint lets it. Source:
 * kubernetes.io, "Taints and Tolerations"; upstream's pkg/controller/tainteviction.
 */
#include "base/limits.h"
#include "codec/taint.h"
#include "ctl/ctl_int.h"

enum { LONGEST_WAIT_S = 60 }; /* the clock may be set meanwhile */

struct eviction {
    struct ctl_unit unit;
    struct cache *nodes, *pods;
    struct map tainted; /* name of a node with such taints -> JSON: since when it has each key */
};

/* Seconds until the pod must leave because of this taint: -1 never. Of several tolerations that fit
 * the shortest counts; one without an end is no limit. */
static int64_t stays_for(const struct json *pod, const struct json *taint, int64_t since, int64_t now_s)
{
    int64_t least = INT64_MAX;
    bool any = false;
    for (struct json *t = json_first(json_path(pod, "spec.tolerations")); t; t = t->next) {
        if (!taint_tolerates(t, taint))
            continue;
        any = true;
        const struct json *seconds = json_get(t, "tolerationSeconds");
        if (!json_absent(seconds) && json_i64(seconds, 0) < least)
            least = json_i64(seconds, 0) > 0 ? json_i64(seconds, 0) : 0;
    }
    if (!any)
        return 0;
    if (least == INT64_MAX)
        return -1;
    int64_t came = ctl_time(json_get(ctl_condition(pod, "PodScheduled"), "lastTransitionTime"));
    came = came ? came : ctl_time(json_path(pod, "metadata.creationTimestamp"));
    int64_t stayed = now_s - (came > since ? came : since);
    int64_t left = least - (stayed > 0 ? stayed : 0);
    return left > 0 ? left : 0;
}

struct evict {
    struct eviction *ctl;
    struct arena *arena;
    struct plan *plan;
    const struct json *taints, *since;
    struct leaving {
        struct leaving *next;
        struct object *object;
        struct json *pod;
    } *leaving;
};

static bool look(void *ctx, struct object *o)
{
    struct evict *e = ctx;
    struct json *pod = o->deleting ? NULL : object_json(o, e->arena);
    int64_t least = -1;
    for (struct json *t = pod ? json_first(e->taints) : NULL; t && least != 0; t = t->next) {
        int64_t since = json_i64(json_get(e->since, json_path_cstr(t, "key")), 0);
        int64_t left = cstr_eq(json_path_cstr(t, "effect"), "NoExecute") ? stays_for(pod, t, since, plan_now_s(e->plan)) : -1;
        if (left >= 0 && (least < 0 || left < least))
            least = left;
    }
    if (least > 0)
        plan_requeue(e->plan, (least < LONGEST_WAIT_S ? least : LONGEST_WAIT_S) * 1000);
    struct leaving *l = least == 0 ? arena_alloc(e->arena, sizeof *l) : NULL;
    if (l) {
        *l = (struct leaving){e->leaving, o, pod};
        e->leaving = l;
    }
    return true;
}

static void send_away(struct evict *e)
{
    struct arena *a = e->arena;
    for (struct leaving *l = e->leaving; l; l = l->next)
        ctl_pod_disrupt(e->plan, e->ctl->pods, l->object, l->pod, "DeletionByTaintManager",
                        "Taint manager: deleting due to NoExecute taint", false);
    plan_barrier(e->plan);
    for (struct leaving *l = e->leaving; l; l = l->next) {
        char *path = ctl_object_path(a, NULL, "v1", "pods", l->pod, NULL);
        if (path)
            plan_delete(e->plan, path, l->object, NULL, e->ctl->pods);
        plan_event(e->plan, l->pod, "Normal", "TaintManagerEviction", "taint-eviction-controller",
                   arena_printf(a, "Marking for deletion Pod %s/%s", l->object->namespace, l->object->name));
    }
}

/* `kubectl taint` sets no timeAdded: such a taint counts from when it was first seen. */
static int date_taints(struct evict *e, const char *node)
{
    CLEANUP_FREE char *noted = map_remove(&e->ctl->tainted, str_of(node));
    const struct json *before = noted ? ctl_tree(e->arena, noted) : NULL;
    struct json *since = json_new(e->arena, JSON_OBJECT);
    for (struct json *t = json_first(e->taints); t; t = t->next) {
        const char *key = json_path_cstr(t, "key");
        int64_t added = ctl_time(json_get(t, "timeAdded"));
        if (cstr_eq(json_path_cstr(t, "effect"), "NoExecute"))
            json_set_i64(e->arena, since, key, added ? added : json_i64(json_get(before, key), plan_now_s(e->plan)));
    }
    e->since = since;
    if (!json_count(since))
        return 0;
    char *text = ctl_text(since);
    if (text && map_set(&e->ctl->tainted, str_of(node), text, NULL) == 0)
        return 0;
    mem_free(text);
    return -E_NOMEM;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct eviction *ev = ctx;
    const char *none, *name;
    int rc = controller_key(a, key, &none, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(ev->nodes, "", name);
    struct json *node = o ? object_json(o, a) : NULL;
    struct evict e = {.ctl = ev, .arena = a, .plan = p, .taints = json_path(node, "spec.taints")};
    rc = date_taints(&e, name);
    if (rc < 0 || !json_count(e.since))
        return rc;
    cache_index_each(ev->pods, "node", name, look, &e);
    if (e.leaving)
        send_away(&e);
    return 0;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct eviction *e = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    (void)old;
    if (!new || new->deleting || !e->tainted.count)
        return;
    const struct object *node = cache_get(e->nodes, "", json_path_cstr(object_read(new, &a), "spec.nodeName"));
    if (node && map_has(&e->tainted, str_of(node->name)))
        controller_enqueue_object(e->unit.controller, node);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct eviction *)u)->tainted, mem_free);
}

int taint_eviction_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct eviction), "taint-eviction", reconcile, &u);
    if (rc < 0)
        return rc;
    struct eviction *e = (struct eviction *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/nodes", ctl_enqueue_self, &e->nodes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed, &e->pods);
    return rc < 0 ? rc : cache_index_add(e->pods, "node", ctl_index_pod_node);
}
