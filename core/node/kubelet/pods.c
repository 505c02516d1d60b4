/*
 * The pods of this node: those that the API binds to it (a watch), and those that the runtime
 * reports. A pod is known by its uid; a new pod under an old name is another pod.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/cri/cri.h"
#include "node/kubelet/network/hostports.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/policy/policies.h"
#include "node/kubelet/node_int.h"
#include "node/kubelet/probe_pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/resources/eviction.h"
#include "node/kubelet/resources/image_gc.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/status.h"
#include "node/kubelet/volumes/sources.h"
#include "node/kubelet/volumes/volumes.h"

struct pod *pods_get(const struct node *n, const char *uid)
{
    return map_get(&n->pods, str_of(uid));
}

struct pod *pods_find(const struct node *n, const char *ns, const char *name)
{
    struct object *o = cache_get(n->pods_cache, ns, name);
    struct pod *p = o ? pods_get(n, o->uid) : NULL;
    return p ? p : static_pods_find(n, ns, name);
}

/* ---- making and freeing ---- */

/* spec: NULL for an orphan. */
static struct pod *pod_new(struct node *n, const char *uid, const char *ns, const char *name, const struct json *spec)
{
    struct pod *p = mem_zalloc(sizeof *p);
    if (!p)
        return NULL;
    p->node = n;
    p->uid = mem_strdup(uid);
    p->namespace = mem_strdup(ns);
    p->name = mem_strdup(name);
    p->state = POD_ADMITTING;
    list_init(&p->gone_link);
    if (!p->uid || !p->namespace || !p->name || pod_worker_new(p) < 0 || sandbox_new(p) < 0 || status_new(p) < 0 ||
        volumes_new(p, spec) < 0 || network_pod_new(p, spec) < 0 || allocation_pod_new(p, spec) < 0 || cri_pod_new(p) < 0 ||
        map_set(&n->pods, str_of(uid), p, NULL) < 0) {
        pods_free(p);
        return NULL;
    }
    return p;
}

void pods_free(struct pod *p)
{
    pod_worker_free(p);
    status_free(p);
    for (size_t i = 0; i < p->container_count; i++)
        pod_container_free(p->containers[i]);
    volumes_free(p);
    sources_drop(p);
    hostports_pod_free(p);
    network_pod_free(p);
    allocation_pod_free(p);
    sandbox_free(p);
    static_pods_mirror_free(p);
    cri_pod_free(p);
    list_remove(&p->gone_link);
    if (p->object)
        object_unref(p->object);
    mem_free(p->containers);
    mem_free(p->uid);
    mem_free(p->namespace);
    mem_free(p->name);
    mem_free(p->reason);
    mem_free(p->message);
    mem_free(p);
}

static bool restarts_always(const struct json *container)
{
    return cstr_eq(json_path_cstr(container, "restartPolicy"), "Always");
}

/* p->containers has room for it. */
static int add_container(struct pod *p, const struct json *spec, enum container_kind kind)
{
    struct container *c = pod_container_new(p, json_path_cstr(spec, "name"), kind);
    if (!c)
        return -E_NOMEM;
    p->containers[p->container_count++] = c;
    return 0;
}

void pods_add_ephemeral(struct pod *p, const struct json *spec)
{
    const struct json *list = json_get(spec, "ephemeralContainers");
    size_t known = p->container_count - p->main_end, count = json_count(list);
    if (count <= known)
        return;
    struct container **more = mem_realloc(p->containers, (p->main_end + count + 1) * sizeof *more);
    if (!more) {
        pod_retry_later(p);
        return;
    }
    p->containers = more;
    for (struct json *c = json_first(list); c; c = c->next)
        if (!pod_container(p, json_path_cstr(c, "name")) && add_container(p, c, CONTAINER_EPHEMERAL) < 0)
            pod_retry_later(p);
}

static int add_containers(struct pod *p, const struct json *spec)
{
    const struct json *init = json_get(spec, "initContainers"), *mains = json_get(spec, "containers");
    size_t count = json_count(init) + json_count(mains);
    p->containers = mem_calloc(count + 1, sizeof *p->containers);
    if (!p->containers)
        return -E_NOMEM;
    p->init_count = json_count(init);
    for (struct json *c = json_first(init); c; c = c->next)
        if (add_container(p, c, restarts_always(c) ? CONTAINER_SIDECAR : CONTAINER_INIT) < 0)
            return -E_NOMEM;
    for (struct json *c = json_first(mains); c; c = c->next)
        if (add_container(p, c, CONTAINER_MAIN) < 0)
            return -E_NOMEM;
    p->main_end = p->container_count;
    pods_add_ephemeral(p, spec);
    return 0;
}

struct pod *pods_add(struct node *n, struct object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *tree = object_json(o, &a);
    struct pod *p = tree ? pod_new(n, o->uid, o->namespace, o->name, json_get(tree, "spec")) : NULL;
    if (!p)
        return NULL;
    p->object = object_ref(o);
    p->seen_ns = loop_realtime_ns(n->loop);
    if (add_containers(p, json_get(tree, "spec")) < 0) {
        map_remove(&n->pods, str_of(p->uid));
        pods_free(p);
        return NULL;
    }
    status_recall(p, tree);
    if (cache_is_restored(n->pods_cache))
        network_recall(p, tree);
    return p;
}

struct pod *pods_add_orphan(struct node *n, const char *uid, const char *ns, const char *name)
{
    struct pod *p = pod_new(n, uid, ns, name, NULL);
    if (p)
        p->api_gone = true;
    return p;
}

void pods_forget(struct pod *p)
{
    struct node *n = p->node;
    ASSERT(p->state == POD_GONE);
    for (size_t i = 0; i < p->container_count; i++)
        image_gc_used(n->image_gc, p->containers[i]->image_id);
    log_info("pod %s/%s is gone", p->namespace, p->name);
    network_release(p);
    hostports_forget(p);
    policies_forget(p);
    sources_drop(p);
    pod_worker_cancel(p);
    status_cancel(p);
    if (map_get(&n->pods, str_of(p->uid)) == p)
        map_remove(&n->pods, str_of(p->uid));
    if (p->is_probe)
        probe_pod_forget(p);
    if (cache_synced(n->pods_cache))
        offline_prune(n->o.offline, &n->pods);
    list_push_back(&node_private(n)->removed, &p->gone_link);
    pod_unref(p);
}

int pods_delete(struct node *n, struct arena *a, const struct object *o, client_reply_fn *done, void *ctx,
                struct client_call **ret_call)
{
    struct json *body = json_new(a, JSON_OBJECT);
    json_set_cstr(a, body, "kind", "DeleteOptions");
    json_set_cstr(a, body, "apiVersion", "v1");
    json_set_i64(a, body, "gracePeriodSeconds", 0);
    json_set_path(a, body, "preconditions.uid", json_new_cstr(a, o->uid));
    struct client_request q = {.method = "DELETE", .body = str_of(node_json_text(a, body)),
                               .path = client_path(a, NULL, "v1", o->namespace, "pods", o->name, NULL)};
    return a->failed ? -E_NOMEM : client_do(n->client, &q, done, ctx, ret_call);
}

/* ---- what the API says ---- */

static void gone(struct node *n, const struct object *o)
{
    struct pod *p = pods_get(n, o->uid);
    if (p)
        p->api_gone = true;
    else if (!(p = static_pods_find(n, o->namespace, o->name)))
        return;
    pod_wake(p);
}

/* In more than its status. */
static bool was_edited(const struct object *old, const struct object *new)
{
    static const char *const parts[] = {"metadata.annotations", "metadata.labels", "metadata.generation"};
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *was = object_json(old, &a), *is = object_read(new, &a);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        if (!json_equal(json_path(was, parts[i]), json_path(is, parts[i])))
            return true;
    return false;
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct node *n = ctx;
    if (old && (!new || !cstr_eq(old->uid, new->uid)))
        gone(n, old);
    if (!new)
        return;
    struct pod *p = pods_get(n, new->uid);
    if (!p && static_pods_take_mirror(n, new))
        return;
    if (!p) {
        p = pods_add(n, new);
        if (!p) {
            log_err("pod %s/%s: out of memory; will retry", new->namespace, new->name);
            return;
        }
    } else {
        if (p->object && p->sources && p->state <= POD_RUNNING && was_edited(p->object, new))
            sources_refresh_all(p);
        if (p->object)
            object_unref(p->object);
        p->object = object_ref(new);
        volumes_changed(p); /* the downward API shows it */
    }
    pod_wake(p);
}

static void synced(void *ctx)
{
    struct node *n = ctx;
    offline_prune(n->o.offline, &n->pods);
    node_recover(n);
}

int pods_start(struct node *n)
{
    static const struct cache_handlers handlers = {changed, synced};
    char selector[320];
    STR_MUST_FORMAT(selector, sizeof selector, "spec.nodeName=%s", n->o.node_name);
    int rc = cache_new(n->client, "/api/v1/pods", selector, NULL, &n->pods_cache);
    if (rc == 0)
        rc = offline_track(n->o.offline, n->pods_cache);
    return rc < 0 ? rc : cache_listen(n->pods_cache, &handlers, n, &node_private(n)->pods_listener);
}

/* ---- comparing ---- */

void pods_reading_state(struct node *n)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        struct pod *p = value;
        sandbox_set_reported(p, sandbox_is_busy(p) || (p->source == POD_SOURCE_STATIC && node_pod_recovered(n, p->uid)));
    }
}

void pods_state_read(struct node *n)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        struct pod *p = value;
        if (sandbox_is_running(p) && !sandbox_is_reported(p))
            pod_event(p, POD_EV_LOST);
    }
}

static bool add_missing(void *ctx, struct object *o)
{
    struct node *n = ctx;
    if (!pods_get(n, o->uid) && !static_pods_take_mirror(n, o)) {
        struct pod *p = pods_add(n, o);
        if (p)
            pod_wake(p);
    }
    return true;
}

void pods_reconcile(struct node *n)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        struct pod *p = value;
        struct object *o = cache_get(n->pods_cache, p->namespace, p->name);
        if (p->source == POD_SOURCE_API && (!o || !cstr_eq(o->uid, p->uid))) {
            p->api_gone = true;
            pod_wake(p);
        }
    }
    cache_each(n->pods_cache, add_missing, n); /* those that memory had no room for */
}
