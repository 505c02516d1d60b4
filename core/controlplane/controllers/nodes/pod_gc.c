/*
 * The pod garbage collector. It fails, and deletes without waiting for a kubelet, the pods of a
 * node that has been gone for 40 seconds, and terminating pods that have no node or whose node is
 * out of service. Of terminated pods it keeps 12,500. Source: upstream's pkg/controller/podgc.
 *
 * Keys: "/NODE" enqueues its pods, "NAMESPACE/POD" is a terminating pod, and the three below.
 */
#include "controlplane/controllers/ctl_int.h"
#include "kube/volume/attachment.h"
#include "lib/base/limits.h"

#define KEY_TERMINATED "terminated"
#define KEY_ORPHAN     "!"  /* before "NAMESPACE/POD": its node's quarantine is over */
#define KEY_EXCESS     "+/" /* before "NAMESPACE/POD": it is one terminated pod too many */
#define INDEX          "terminated"

enum { QUARANTINE_MS = 40 * 1000, CHECK_MS = 20 * 1000, TERMINATED_KEPT = 12500 };

struct pod_gc {
    struct ctl_unit unit;
    struct cache *nodes, *pods;
    struct map out_of_service; /* names of nodes */
    struct map quarantined;    /* name of a missing node -> int64_t: when its quarantine ends */
    struct map excess;         /* UIDs of the terminated pods that are to be deleted */
};

static void enqueue_after(struct pod_gc *gc, const char *prefix, const char *ns, const char *name,
                          int64_t delay_ms)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *key = arena_printf(&a, "%s%s/%s", prefix, ns, name);
    if (key)
        controller_enqueue_after(gc->unit.controller, key, delay_ms);
}

/* ---- pods that no kubelet will end ---- */

static void mark_failed(struct pod_gc *gc, struct plan *p, const struct object *o)
{
    struct arena *a = plan_arena(p);
    struct json *patch = json_new(a, JSON_OBJECT);
    const char *path = client_path(a, NULL, "v1", o->namespace, "pods", o->name, "status");
    json_set_path(a, patch, "metadata.uid", json_new_cstr(a, o->uid));
    json_set_path(a, patch, "status.phase", json_new_cstr(a, "Failed"));
    if (path)
        plan_patch(p, path, "application/merge-patch+json", patch, gc->pods,
                   PLAN_TOLERATE_NOT_FOUND);
}

static void force_delete(struct pod_gc *gc, struct plan *p, const struct object *o)
{
    struct arena *a = plan_arena(p);
    struct json *options = json_new(a, JSON_OBJECT);
    const char *path = client_path(a, NULL, "v1", o->namespace, "pods", o->name, NULL);
    json_set_i64(a, options, "gracePeriodSeconds", 0);
    if (path)
        plan_delete(p, path, o, options, gc->pods);
}

static void collect_orphan(struct pod_gc *gc, struct plan *p, const struct object *o)
{
    const struct json *pod = object_json(o, plan_arena(p));
    const char *node = json_path_cstr(pod, "spec.nodeName");
    if (!node[0] || cache_get(gc->nodes, "", node))
        return;
    if (!ctl_pod_finished(pod))
        ctl_pod_disrupt(p, gc->pods, o, pod, "DeletionByPodGC", "PodGC: node no longer exists",
                        true);
    plan_barrier(p);
    force_delete(gc, p, o);
}

static void collect_terminating(struct pod_gc *gc, struct plan *p, const struct object *o)
{
    const struct json *pod = o && o->deleting ? object_json(o, plan_arena(p)) : NULL;
    const struct str node = json_path_str(pod, "spec.nodeName");
    if (!pod || (node.n && !map_has(&gc->out_of_service, node)))
        return;
    if (!ctl_pod_finished(pod))
        mark_failed(gc, p, o);
    plan_barrier(p);
    if (json_path_i64(pod, "metadata.deletionGracePeriodSeconds", 1) > 0)
        force_delete(gc, p, o);
}

static bool enqueue_orphan(void *gc, struct object *pod)
{
    enqueue_after(gc, KEY_ORPHAN, pod->namespace, pod->name, 0);
    return true;
}

static void start_quarantine(struct pod_gc *gc, const char *node)
{
    const int64_t end_ms = loop_now_ms(gc->unit.client.loop) + QUARANTINE_MS;
    if (map_has(&gc->quarantined, str_of(node)))
        return;
    int64_t *copy = mem_dup(&end_ms, sizeof end_ms);
    if (copy && map_set(&gc->quarantined, str_of(node), copy, NULL) < 0)
        mem_free(copy);
    enqueue_after(gc, "", "", node, QUARANTINE_MS);
}

/* The key may be due for an earlier absence, such as before the Nodes were first listed. */
static void check_quarantine(struct pod_gc *gc, struct plan *p, const char *node)
{
    const int64_t *end_ms = map_get(&gc->quarantined, str_of(node));
    const int64_t left_ms = end_ms ? *end_ms - loop_now_ms(gc->unit.client.loop) : 0;
    if (left_ms > 0) {
        plan_requeue(p, left_ms);
        return;
    }
    mem_free(map_remove(&gc->quarantined, str_of(node)));
    cache_index_each(gc->pods, "node", node, enqueue_orphan, gc);
}

/* ---- terminated pods ---- */

/* Ordered as they are deleted: evicted pods first, then by age. "" holds them all. */
static void index_terminated(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!ctl_pod_finished(pod) || !json_absent(json_path(pod, "metadata.deletionTimestamp")))
        return;
    const struct str parts[] = {str_is(json_path_str(pod, "status.reason"), "Evicted") ? STR("0")
                                                                                       : STR("1"),
                                json_path_str(pod, "metadata.creationTimestamp"),
                                {"", 1}};
    const struct str value = arena_join(&a, parts, sizeof parts / sizeof parts[0]);
    emit(arg, "");
    if (value.p)
        emit(arg, value.p);
}

static bool has_too_many(const struct pod_gc *gc)
{
    return cache_index_count(gc->pods, INDEX, "") > TERMINATED_KEPT + gc->excess.count;
}

/* Each pod has its own key, so that one whose deletion is refused holds up no other. */
static bool choose_excess(void *ctx, struct object *o)
{
    struct pod_gc *gc = ctx;
    if (!map_has(&gc->excess, str_of(o->uid)) &&
        map_set(&gc->excess, str_of(o->uid), gc, NULL) == 0)
        enqueue_after(gc, KEY_EXCESS, o->namespace, o->name, 0);
    return has_too_many(gc);
}

static void collect_terminated(struct pod_gc *gc, struct plan *p)
{
    for (const char *at = "0";
         has_too_many(gc) && at && (at = cache_index_from(gc->pods, INDEX, at));) {
        cache_index_each(gc->pods, INDEX, at, choose_excess, gc);
        at = arena_printf(plan_arena(p), "%s ", at);
    }
}

static void collect_excess(struct pod_gc *gc, struct plan *p, const struct object *o)
{
    if (o && map_has(&gc->excess, str_of(o->uid)))
        force_delete(gc, p, o);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pod_gc *gc = ctx;
    const bool orphan = key[0] == KEY_ORPHAN[0];
    const bool excess = str_starts(str_of(key), STR(KEY_EXCESS));
    const char *ns, *name;
    if (cstr_eq(key, KEY_TERMINATED)) {
        collect_terminated(gc, p);
        return 0;
    }
    int rc = controller_key(a, key + (excess ? strlen(KEY_EXCESS) : orphan), &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    if (excess)
        collect_excess(gc, p, cache_get(gc->pods, ns, name));
    else if (orphan)
        collect_orphan(gc, p, cache_get(gc->pods, ns, name));
    else if (ns[0])
        collect_terminating(gc, p, cache_get(gc->pods, ns, name));
    else if (!cache_get(gc->nodes, "", name))
        check_quarantine(gc, p, name);
    return 0;
}

/* ---- changes ---- */

static bool enqueue_terminating(void *unit, struct object *pod)
{
    if (pod->deleting)
        ctl_enqueue_self(unit, NULL, pod);
    return true;
}

/* Ready and out of service contradict each other: then the kubelet is waited for as ever. */
static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct pod_gc *gc = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_read(new, &a);
    const char *name = (new ? new : old)->name;
    mem_free(map_remove(&gc->quarantined, str_of(name)));
    if (!new)
        start_quarantine(gc, name);
    if (!attachment_node_out_of_service(node) || attachment_node_ready(node))
        map_remove(&gc->out_of_service, str_of(name));
    else if (map_set(&gc->out_of_service, str_of(name), gc, NULL) == 0)
        cache_index_each(gc->pods, "node", name, enqueue_terminating, gc);
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct pod_gc *gc = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (old && (!new || new->deleting || !cstr_eq(old->uid, new->uid)))
        map_remove(&gc->excess, str_of(old->uid));
    if (!new)
        return;
    const struct json *pod = object_read(new, &a);
    const char *node = json_path_cstr(pod, "spec.nodeName");
    if (ctl_pod_finished(pod) && has_too_many(gc))
        controller_enqueue_after(gc->unit.controller, KEY_TERMINATED, CHECK_MS);
    if (new->deleting && (!node[0] || map_has(&gc->out_of_service, str_of(node))))
        ctl_enqueue_self(unit, NULL, new);
    if (node[0] && !cache_get(gc->nodes, "", node))
        start_quarantine(gc, node);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct pod_gc *)u)->out_of_service, NULL);
    map_done(&((struct pod_gc *)u)->quarantined, mem_free);
    map_done(&((struct pod_gc *)u)->excess, NULL);
}

int pod_gc_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct pod_gc), "pod-garbage-collector", reconcile, &u);
    if (rc < 0)
        return rc;
    struct pod_gc *gc = (struct pod_gc *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &gc->nodes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed, &gc->pods);
    if (rc == 0)
        rc = cache_index_add_ordered(gc->pods, INDEX, index_terminated);
    return rc < 0 ? rc : cache_index_add(gc->pods, "node", ctl_index_pod_node);
}
