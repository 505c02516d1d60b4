/*
 * NodeVolumeLimits: enforces the per-driver volume limit of a node's CSINode. A
 * volume counts once, however many pods use it, and until its VolumeAttachment is gone. A
 * driver with preventPodSchedulingIfMissing must be in the CSINode (KEP-5030). Source:
 * kubernetes.io, "Node-specific Volume Limits".
 */
#include "controlplane/scheduler/plugins/volumes.h"
#include "lib/base/limits.h"

struct limits {
    struct sched_host *host;
    struct cache *nodes, *claims, *volumes, *classes;
    struct cache *drivers;     /* NULL until a pod has a CSI volume */
    struct cache *attachments; /* NULL until a node has a limit */
    struct cache_listener *listener, *attachment_listener, *driver_listener;
};

/* The volumes of one driver on one node. */
struct attached {
    const struct limits *limits;
    struct arena *arena;
    struct str driver;
    struct map volumes; /* by identity_of */
    int64_t count;
};

static const struct json *first_volume(const struct sched_class *class)
{
    return json_first(json_path(class->tree, "spec.volumes"));
}

/* That of its volume, or of whoever will make one. */
static struct str driver_of(const struct limits *l, struct arena *a, const struct json *claim)
{
    struct object *volume = cache_get(l->volumes, "", json_path_cstr(claim, "spec.volumeName"));
    if (volume)
        return json_path_str(object_json(volume, a), "spec.csi.driver");
    struct str name = storage_class_of(claim);
    struct object *class = name.n ? cache_get(l->classes, "", name.p) : NULL;
    return json_path_str(object_json(class, a), "provisioner");
}

static const struct object *claim_of(const struct limits *l, struct arena *a,
                                     const struct sched_class *class, const char *pod,
                                     const struct json *volume)
{
    return cache_get(l->claims, class->namespace->name, volumes_claim_name(a, pod, volume));
}

/* The handle of a PersistentVolume, which several may share; `otherwise` if there is none. */
static struct str identity_of(const struct attached *t, struct arena *a, const char *volume,
                              const char *otherwise)
{
    const struct json *tree = object_json(cache_get(t->limits->volumes, "", volume), a);
    struct str handle = json_path_str(tree, "spec.csi.volumeHandle");
    return handle.n ? handle : str_of(otherwise);
}

/* False if it was there. Without memory, it is at worst counted twice. */
static bool add_volume(struct attached *t, struct str identity)
{
    if (map_has(&t->volumes, identity))
        return false;
    (void)!map_set(&t->volumes, identity, t, NULL);
    return true;
}

static void count_claim(struct attached *t, const struct object *o, const struct json *template)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *claim = o ? object_json(o, &a) : template;
    if (claim && str_eq(driver_of(t->limits, &a, claim), t->driver))
        t->count += !o || add_volume(t, identity_of(t, &a, json_path_cstr(claim, "spec.volumeName"),
                                                    o->uid));
    t->arena->failed |= a.failed;
}

static void count_pod(struct attached *t, const struct sched_class *class, const char *pod)
{
    for (const struct json *v = first_volume(class); v; v = v->next)
        count_claim(t, claim_of(t->limits, t->arena, class, pod, v),
                    json_path(v, "ephemeral.volumeClaimTemplate"));
}

/* Preemption changes the count of a share, and not the list of pods. */
static void count_share(struct attached *t, const struct sched_share *share)
{
    const struct sched_placed *p;
    uint32_t left = share->count;
    LIST_EACH (p, &share->node->pods, link) {
        if (left && p->class == share->class) {
            count_pod(t, p->class, p->name);
            left--;
        }
    }
    for (; left; left--)
        count_pod(t, share->class, "");
}

static bool count_attachment(void *attached, struct object *o)
{
    struct attached *t = attached;
    const struct json *spec = json_get(object_json(o, t->arena), "spec");
    const char *volume = json_path_cstr(spec, "source.persistentVolumeName");
    if (str_eq(json_path_str(spec, "attacher"), t->driver) &&
        cache_get(t->limits->volumes, "", volume))
        t->count += add_volume(t, identity_of(t, t->arena, volume, o->uid));
    return true;
}

static bool exceeds(struct sched_part *p, struct arena *a, const struct sched_node *node,
                    struct str driver, int64_t most)
{
    struct attached t = {.limits = p->self, .arena = a, .driver = driver};
    const struct sched_share *share;
    LIST_EACH (share, &node->shares, node_link)
        if (first_volume(share->class))
            count_share(&t, share);
    cache_index_each(t.limits->attachments, "node", node->name, count_attachment, &t);
    int64_t before = t.count;
    count_pod(&t, p->cycle->pod.class, p->cycle->pod.name);
    map_done(&t.volumes, NULL);
    return a->failed || (t.count > before && t.count > most);
}

/* Of whatever driver, and each as often as it is used: most nodes need no closer look. */
static int64_t volumes_at_most(const struct sched_part *p, const struct sched_node *node)
{
    const struct limits *l = p->self;
    const struct sched_share *share;
    int64_t count = json_count(json_path(p->cycle->pod.class->tree, "spec.volumes"));
    LIST_EACH (share, &node->shares, node_link)
        count += (int64_t)share->count * json_count(json_path(share->class->tree, "spec.volumes"));
    return count + (int64_t)cache_index_count(l->attachments, "node", node->name);
}

static void retry(void *ctx)
{
    struct limits *l = ctx;
    l->host->retry(l->host, &sched_volume_limits, true);
}

static void attachment_changed(void *ctx, struct object *old, struct object *new)
{
    struct sched_host *host = ((struct limits *)ctx)->host;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (old && new)
        return;
    struct str node = json_path_str(object_read(new ? new : old, &a), "spec.nodeName");
    sched_state_touch(host->state, map_get(&host->state->nodes, node));
    if (!new)
        host->retry(host, &sched_volume_limits, false);
}

static void index_attachment(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    emit(arg, json_path_cstr(tree, "spec.nodeName"));
}

static void index_limited(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    for (const struct json *d = json_first(json_path(tree, "spec.drivers")); d; d = d->next)
        if (json_path(d, "allocatable.count"))
            emit(arg, "");
}

/* True if the cache has synced. */
static bool open_attachments(struct limits *l)
{
    static const struct cache_handlers handlers = {attachment_changed, retry};
    if (l->attachment_listener)
        return cache_synced(l->attachments);
    return cache_set_get(l->host->caches, "/apis/storage.k8s.io/v1/volumeattachments",
                         &l->attachments) == 0 &&
           cache_index_add(l->attachments, "node", index_attachment) == 0 &&
           cache_listen(l->attachments, &handlers, l, &l->attachment_listener) == 0 &&
           cache_synced(l->attachments);
}

static void index_required(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    if (!json_path_bool(tree, "spec.preventPodSchedulingIfMissing", false))
        return;
    emit(arg, "");
    emit(arg, json_path_cstr(tree, "metadata.name"));
}

static void driver_changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    retry(ctx);
}

/* True if the cache has synced. */
static bool open_drivers(struct limits *l)
{
    static const struct cache_handlers handlers = {driver_changed, retry};
    if (l->driver_listener)
        return cache_synced(l->drivers);
    return cache_set_get(l->host->caches, "/apis/storage.k8s.io/v1/csidrivers", &l->drivers) == 0 &&
           cache_index_add(l->drivers, "required", index_required) == 0 &&
           cache_listen(l->drivers, &handlers, l, &l->driver_listener) == 0 &&
           cache_synced(l->drivers);
}

/* The drivers that the pod's node must have, each with the reason of a node without it; or NULL.
 * Until the CSIDrivers are known, that is each one. */
static struct json *required_drivers(struct sched_part *p)
{
    struct limits *l = p->self;
    const struct sched_pod *pod = &p->cycle->pod;
    struct arena *a = p->cycle->arena;
    struct json *required = NULL;
    if (l->driver_listener && cache_synced(l->drivers) &&
        !cache_index_count(l->drivers, "required", ""))
        return NULL;
    for (const struct json *v = first_volume(pod->class); v; v = v->next) {
        struct str name = driver_of(l, a, object_json(claim_of(l, a, pod->class, pod->name, v), a));
        if (!name.n || strchr(name.p, '/') ||
            (open_drivers(l) && !cache_index_count(l->drivers, "required", name.p)))
            continue;
        required = required ? required : json_new(a, JSON_OBJECT);
        json_set_cstr(a, required, name.p,
                      arena_printf(a, "%s CSI driver is not installed on the node", name.p));
    }
    return required;
}

static bool has_driver(const struct json *csi_node, struct str name)
{
    const struct json *d = json_first(json_path(csi_node, "spec.drivers"));
    while (d && !str_eq(json_path_str(d, "name"), name))
        d = d->next;
    return d != NULL;
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    struct limits *l = p->self;
    if (!l || !first_volume(p->cycle->pod.class))
        return SCHED_SKIP;
    p->data = required_drivers(p);
    if (cache_synced(l->nodes) && !cache_index_count(l->nodes, "limited", ""))
        return p->data ? SCHED_YES : SCHED_SKIP;
    if (cache_synced(l->nodes) && open_attachments(l))
        return SCHED_YES;
    sched_reason(p, "the nodes' volume limits are not known yet");
    return SCHED_NEVER;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    const struct limits *l = p->self;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *csi = object_json(cache_get(l->nodes, "", node->name), &a);
    for (const struct json *required = json_first(p->data); required; required = required->next)
        if (!has_driver(csi, required->key)) {
            sched_reason(p, json_cstr(required));
            return SCHED_NEVER;
        }
    for (const struct json *d = json_first(json_path(csi, "spec.drivers")); d; d = d->next) {
        int64_t most = json_path_i64(d, "allocatable.count", INT64_MAX);
        if (most < INT64_MAX && volumes_at_most(p, node) > most &&
            exceeds(p, &a, node, json_path_str(d, "name"), most)) {
            sched_reason(p, "node(s) exceed max volume count");
            return SCHED_NO;
        }
    }
    return SCHED_YES;
}

static void note_placed(void *any, void *class)
{
    *(bool *)any |= !list_empty(&((struct sched_class *)class)->shares);
}

/* Claims that no placed pod uses differ only by their drivers. */
static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct sched_pod *pod = &p->cycle->pod;
    struct arena *a = p->cycle->arena;
    struct json *drivers = json_new(a, JSON_OBJECT);
    for (const struct json *v = first_volume(pod->class); v; v = v->next) {
        const struct object *o = claim_of(p->self, a, pod->class, pod->name, v);
        bool used = false;
        if (!o)
            continue;
        sched_classes_of_claim(p->cycle->state, pod->namespace, str_of(o->name), note_placed,
                               &used);
        json_set_str(a, drivers, o->uid,
                     used ? str_of(o->uid) : driver_of(p->self, a, object_json(o, a)));
    }
    for (const struct json *d = json_first(drivers); d; d = d->next)
        json_write(key, d);
    json_write(key, p->data);
    return 0;
}

static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self, (void)waiting;
    return event->change != SCHED_POD_REMOVED || first_volume(event->class);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct limits *l = ctx;
    struct sched_host *host = l->host;
    if (cache_index_count(l->nodes, "limited", ""))
        open_attachments(l); /* so that the first pod does not wait for them */
    sched_state_touch(host->state, map_get(&host->state->nodes, str_of((new ? new : old)->name)));
    host->retry(host, &sched_volume_limits, false);
}

static void stop(void *self)
{
    struct limits *l = self;
    if (!l)
        return;
    cache_unlisten(l->listener);
    cache_unlisten(l->driver_listener);
    cache_unlisten(l->attachment_listener);
    mem_free(l);
}

static int start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err)
{
    static const struct cache_handlers handlers = {changed, retry};
    struct cache_set *set = host->caches;
    (void)args;
    if (!set)
        return 0;
    struct limits *l = mem_zalloc(sizeof *l);
    if (!l || cache_set_get(set, "/apis/storage.k8s.io/v1/csinodes", &l->nodes) < 0 ||
        cache_set_get(set, "/apis/storage.k8s.io/v1/storageclasses", &l->classes) < 0 ||
        cache_set_get(set, "/api/v1/persistentvolumeclaims", &l->claims) < 0 ||
        cache_set_get(set, "/api/v1/persistentvolumes", &l->volumes) < 0 ||
        cache_index_add(l->nodes, "limited", index_limited) < 0 ||
        cache_listen(l->nodes, &handlers, l, &l->listener) < 0) {
        stop(l);
        return err_set(err, E_NOMEM, "out of memory");
    }
    l->host = host;
    *ret_self = l;
    return 0;
}

const struct sched_plugin sched_volume_limits = {
    .name = "NodeVolumeLimits",
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED,
    .start = start,
    .stop = stop,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .helps = helps,
};
