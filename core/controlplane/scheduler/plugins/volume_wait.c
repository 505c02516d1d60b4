/*
 * See volumes.h. A claim is bound by writing either the claim into its volume or the node into the claim;
 * the binder of the controllers does the rest, and its claims become Bound.
 */
#include "controlplane/scheduler/plugins/volumes.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kube/client/free_volumes.h"
#include "lib/loop/activity.h"

/* Shorter than a pod on its way keeps its place: then it comes back, and its claims keep their node. */
enum { PATIENCE_MS = 50 * 1000 };
enum { DISK_KEY_BYTES = 256 + DATA_DISK_ID_BYTES };

struct part { /* one claim */
    struct list link;
    struct volume_wait *wait;
    struct client_call *call;
    char *key, *volume; /* volume NULL: provisioned */
    char *path, *body; /* path NULL: another pod has it bound, and this one waits too */
    int64_t local_size;
    int64_t version; /* of the claim or volume when it was written */
    char disk_id[DATA_DISK_ID_BYTES];
};

struct volume_wait {
    struct selector_index_entry *places;
    struct loop_task look_again;
    struct activity_callback look_again_callback;
    struct volume_binding *binding;
    char *node;
    struct list parts;
    size_t writing;
    bool started;
    void (*done)(void *ctx, int rc, const char *message);
    void *ctx;
    struct loop_timer timer;
    struct activity_callback timer_callback;
};

/* ---- which nodes a change is about ---- */

struct hosts {
    struct sched_state *state;
    selector_index_fn *fn;
    void *ctx;
    bool others;
};

static void each_host(void *ctx, struct str key, struct str value)
{
    struct hosts *h = ctx;
    struct sched_node *named = map_get(&h->state->nodes, value);
    if (str_is(key, STORAGE_HOSTNAME))
        selector_index_each(&h->state->hosts, value.p, h->fn, h->ctx);
    else if (!str_is(key, STORAGE_NODE_NAME))
        h->others = true;
    else if (named)
        h->fn(h->ctx, named);
}

bool volume_hosts(struct sched_state *s, const struct json *volume, selector_index_fn *fn, void *ctx)
{
    struct hosts h = {s, fn, ctx, false};
    return storage_places(volume, each_host, &h) && !h.others;
}

static void touch(void *state, void *node)
{
    sched_state_touch(state, node);
}

static void touch_hosts(struct volume_binding *b, const struct json *volume)
{
    b->generation += !volume_hosts(b->host->state, volume, touch, b->host->state);
}

static void touch_named(struct volume_binding *b, struct str node)
{
    sched_state_touch(b->host->state, map_get(&b->host->state->nodes, node));
}

/* ---- claims of one pod ---- */

static void go_on(void *wait);

static void end(struct volume_wait *w, int rc, const char *message)
{
    char text[SCHED_MESSAGE]; /* w may be freed by who is told */
    void (*done)(void *, int, const char *) = w->done;
    str_shorten_format(text, sizeof text, "running PreBind plugin \"VolumeBinding\": binding volumes: %s", message);
    w->done = NULL;
    if (done)
        done(w->ctx, rc, text);
}

static void timed_out(void *ctx)
{
    struct volume_wait *w = ctx;
    end(w, w->writing ? -E_TIMEOUT : SCHED_STILL_PENDING, "timed out waiting for the condition");
}

struct volume_wait *volume_wait_new(struct sched_part *p, const char *node)
{
    struct volume_wait *w = mem_zalloc(sizeof *w);
    char *copy = w ? mem_strdup(node) : NULL;
    if (!copy || selector_index_add(&((struct volume_binding *)p->self)->waits, node, w, &w->places) < 0) {
        mem_free(copy);
        mem_free(w);
        return NULL;
    }
    w->binding = p->self;
    w->node = copy;
    list_init(&w->parts);
    activity_task_init(w->binding->host->client->loop, &w->look_again, &w->look_again_callback, go_on, w);
    activity_timer_init(w->binding->host->client->loop, &w->timer, &w->timer_callback, timed_out, w);
    return w;
}

static void wake(void *loop, void *wait)
{
    loop_defer(loop, &((struct volume_wait *)wait)->look_again);
}

static void part_free(struct part *t)
{
    struct volume_binding *b = t->wait->binding;
    if (t->path && t->key)
        selector_index_each(&b->waits, t->key, wake, b->host->client->loop); /* those that joined */
    if (t->call)
        client_cancel(b->host->client, t->call);
    if (t->volume) {
        struct arena a CLEANUP_ARENA;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        map_remove(&b->taken, str_of(t->volume));
        touch_hosts(b, object_json(cache_get(b->volumes, "", t->volume), &a));
    }
    list_remove(&t->link);
    mem_free(t->key);
    mem_free(t->volume);
    mem_free(t->path);
    mem_free(t->body);
    mem_free(t);
}

void volume_wait_free(struct volume_wait *w)
{
    if (!w)
        return;
    while (!list_empty(&w->parts))
        part_free(LIST_FIRST(&w->parts, struct part, link));
    loop_timer_cancel(w->binding->host->client->loop, &w->timer);
    loop_task_cancel(&w->look_again);
    selector_index_remove(&w->binding->waits, &w->places);
    touch_named(w->binding, str_of(w->node));
    w->binding->host->retry(w->binding->host, &sched_volume_binding, false);
    mem_free(w->node);
    mem_free(w);
}

/* The volume names the claim; only as it was when it was chosen. */
static struct json *claim_reference(struct arena *a, const struct json *claim, const struct json *volume)
{
    static const char *const parts[] = {"name", "namespace", "uid", "resourceVersion"};
    struct json *patch = json_new(a, JSON_OBJECT), *ref = json_new(a, JSON_OBJECT);
    json_set_path(a, patch, "metadata.resourceVersion", json_new_str(a, json_path_str(volume, "metadata.resourceVersion")));
    json_set_cstr(a, json_object_at(a, json_get(patch, "metadata"), "annotations"), STORAGE_BOUND_BY_CONTROLLER, "yes");
    json_set_cstr(a, ref, "apiVersion", "v1");
    json_set_cstr(a, ref, "kind", "PersistentVolumeClaim");
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        json_set_str(a, ref, parts[i], json_str(json_get(json_get(claim, "metadata"), parts[i])));
    json_set_path(a, patch, "spec.claimRef", ref);
    return patch;
}

static struct json *node_selection(struct arena *a, const struct json *claim, const char *node)
{
    struct json *patch = json_new(a, JSON_OBJECT), *metadata = json_object_at(a, patch, "metadata");
    json_set_str(a, metadata, "uid", json_path_str(claim, "metadata.uid"));
    json_set_cstr(a, json_object_at(a, metadata, "annotations"), STORAGE_SELECTED_NODE, node);
    return patch;
}

int volume_wait_add(struct volume_wait *w, const char *key, const struct json *claim, const struct json *volume,
                    int64_t local_size, struct str disk_id)
{
    struct arena a CLEANUP_ARENA;
    struct buf body CLEANUP_BUF;
    struct part *t = mem_zalloc(sizeof *t);
    arena_init(&a, LIMIT_OBJECT_BYTES);
    buf_init(&body, LIMIT_OBJECT_BYTES);
    if (!t)
        return -E_NOMEM;
    t->wait = w;
    list_init(&t->link);
    list_push_back(&w->parts, &t->link);
    char *path = volume ? client_path(&a, NULL, "v1", NULL, "persistentvolumes", json_path_cstr(volume, "metadata.name"), NULL)
                        : client_path(&a, NULL, "v1", json_path_cstr(claim, "metadata.namespace"), "persistentvolumeclaims",
                                      json_path_cstr(claim, "metadata.name"), NULL);
    json_write(&body, volume ? claim_reference(&a, claim, volume) : node_selection(&a, claim, w->node));
    t->local_size = local_size;
    if (!str_copy(t->disk_id, sizeof t->disk_id, disk_id))
        return -E_LIMIT;
    t->key = mem_strdup(key);
    t->path = path ? mem_strdup(path) : NULL;
    t->body = body.failed || a.failed ? NULL : buf_take(&body, NULL);
    if (!t->key || !t->path || !t->body || selector_index_add(&w->binding->waits, key, w, &w->places) < 0)
        return -E_NOMEM;
    if (!volume)
        return 0;
    touch_hosts(w->binding, volume);
    char *name = mem_strdup(json_path_cstr(volume, "metadata.name"));
    int rc = name ? map_set(&w->binding->taken, str_of(name), w, NULL) : -E_NOMEM;
    if (rc < 0)
        mem_free(name);
    else
        t->volume = name;
    return rc;
}

int volume_wait_join(struct volume_wait *w, const char *key)
{
    struct part *t = mem_zalloc(sizeof *t);
    if (!t)
        return -E_NOMEM;
    t->wait = w;
    list_init(&t->link);
    list_push_back(&w->parts, &t->link);
    t->key = mem_strdup(key);
    return t->key ? selector_index_add(&w->binding->waits, key, w, &w->places) : -E_NOMEM;
}

/* Whether what was written for a claim that has no volume yet still holds. */
static int look_at_unbound(const struct part *t, const struct object *o, const struct json *claim, struct arena *a,
                           struct err *err)
{
    struct volume_binding *b = t->wait->binding;
    bool selected = str_is(storage_annotation(claim, STORAGE_SELECTED_NODE), t->wait->node);
    if (!t->path && !selected && !volumes_promised(b, t->key))
        return err_set(err, E_UNAVAILABLE, "a claim is no longer being bound on this node");
    if (t->path && !t->volume && o->resource_version >= t->version && !selected)
        return err_set(err, E_UNAVAILABLE, "the provisioner cannot create the volume on this node; see the claim's events");
    const struct object *volume = t->volume ? cache_get(b->volumes, "", t->volume) : NULL;
    if (t->volume &&
        (!volume || (volume->resource_version >= t->version && !storage_reserved_for(object_json(volume, a), claim))))
        return err_set(err, E_UNAVAILABLE, "the chosen volume is no longer reserved for its claim");
    return 0;
}

/* 1: the claim is bound to a volume that the node reaches; 0: not yet; -E_*: it will not be. */
static int look_at(const struct part *t, const struct sched_node *node, struct err *err)
{
    struct volume_binding *b = t->wait->binding;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *slash = strchr(t->key, '/'), *ns = arena_strndup(&a, t->key, (size_t)(slash - t->key));
    struct object *o = ns ? cache_get(b->claims, ns, slash + 1) : NULL;
    const struct json *claim = object_json(o, &a);
    const char *name = json_path_cstr(claim, "spec.volumeName");
    if (!claim)
        return err_set(err, E_UNAVAILABLE, "a claim was deleted");
    if (!name[0])
        return look_at_unbound(t, o, claim, &a, err);
    const struct json *volume = object_json(cache_get(b->volumes, "", name), &a);
    if (volume && !storage_reaches(volume, node->name, node->labels))
        return err_set(err, E_UNAVAILABLE,
                       "pv \"%s\" node affinity doesn't match node \"%s\": no matching NodeSelectorTerms", name, node->name);
    return volume && str_is(json_path_str(claim, "status.phase"), "Bound");
}

/* The same for all claims. */
static int look(struct volume_wait *w, struct err *err)
{
    const struct sched_node *node = map_get(&w->binding->host->state->nodes, str_of(w->node));
    struct part *t;
    int all = 1;
    if (!node || !node->known)
        return err_set(err, E_UNAVAILABLE, "the node was deleted");
    LIST_EACH (t, &w->parts, link) {
        int rc = look_at(t, node, err);
        if (rc < 0)
            return rc;
        all &= rc;
    }
    return all;
}

static void go_on(void *wait)
{
    struct volume_wait *w = wait;
    struct err err = {0};
    int rc = w->done && w->started && !w->writing ? look(w, &err) : 0;
    if (rc != 0)
        end(w, rc < 0 ? rc : 0, err.text);
}

static int64_t version_of(struct str object)
{
    struct arena a CLEANUP_ARENA;
    struct json *tree = NULL;
    int64_t version = 0;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, object, NULL, &tree, NULL) < 0 ||
        str_to_i64(json_path_str(tree, "metadata.resourceVersion"), &version) < 0)
        return 0;
    return version;
}

static void written(void *ctx, const struct client_reply *r)
{
    struct part *t = ctx;
    struct volume_wait *w = t->wait;
    t->call = NULL;
    w->writing--;
    if (r->rc < 0) {
        end(w, r->rc, r->message);
        return;
    }
    t->version = version_of(r->body);
    go_on(w);
}

void volume_wait_start(struct volume_wait *w, void (*done)(void *, int, const char *), void *ctx)
{
    struct client *c = w->binding->host->client;
    struct part *t;
    w->done = done;
    w->ctx = ctx;
    loop_timer_set(c->loop, &w->timer, PATIENCE_MS);
    LIST_EACH (t, &w->parts, link) {
        if (!t->path)
            continue;
        struct client_request q = {.method = "PATCH", .path = t->path, .content_type = "application/merge-patch+json",
                                   .body = str_of(t->body)};
        int rc = client_do(c, &q, written, t, &t->call);
        if (rc < 0) {
            end(w, rc, err_text(rc));
            return;
        }
        w->writing++;
    }
    w->started = true;
    go_on(w); /* when there was nothing to write */
}

/* ---- what is remembered ---- */

struct promise {
    const char *key, *node;
};

/* A pod that only waits for another one's write promises nothing. */
static void note_node(void *promise, void *wait)
{
    struct promise *p = promise;
    const struct volume_wait *w = wait;
    const struct part *t;
    LIST_EACH (t, &w->parts, link)
        if (t->path && cstr_eq(t->key, p->key))
            p->node = w->node;
}

const char *volumes_promised(const struct volume_binding *b, const char *key)
{
    struct promise p = {key, NULL};
    selector_index_each(&b->waits, key, note_node, &p);
    return p.node;
}

struct disk_sum {
    struct str disk_id;
    int64_t bytes;
};

static void add_sizes(void *ctx, void *wait)
{
    struct disk_sum *sum = ctx;
    const struct part *t;
    LIST_EACH (t, &((struct volume_wait *)wait)->parts, link)
        sum->bytes += str_is(sum->disk_id, t->disk_id) ? t->local_size : 0;
}

/* Empty, which no disk has, if a volume names a disk that cannot exist. */
static struct str disk_key(struct str node, struct str disk_id, char key[DISK_KEY_BYTES])
{
    bool fits = str_format(key, DISK_KEY_BYTES, STR_FMT "/" STR_FMT, STR_ARG(node), (int)disk_id.n, disk_id.n ? disk_id.p : "");
    return fits ? str_of(key) : STR("");
}

int64_t volumes_given(const struct volume_binding *b, const char *node, struct str disk_id)
{
    char key[DISK_KEY_BYTES];
    const int64_t *given = map_get(&b->given, disk_key(str_of(node), disk_id, key));
    struct disk_sum sum = {disk_id, given ? *given : 0};
    selector_index_each(&b->waits, node, add_sizes, &sum);
    return sum.bytes;
}

static void tell_users(struct volume_binding *b, const char *ns, const char *claim, bool retry)
{
    char key[LABELS_VALUE];
    if (!str_format(key, sizeof key, "%s/%s", ns, claim))
        return; /* no claim has such a name */
    selector_index_each(&b->waits, key, wake, b->host->client->loop);
    if (retry)
        cache_index_each(b->pods, "claim", key, b->host->retry_pod, b->host);
}

static void give(struct volume_binding *b, struct str node, struct str disk_id, int64_t bytes)
{
    char text[DISK_KEY_BYTES];
    struct str key = disk_key(node, disk_id, text);
    int64_t *given = map_get(&b->given, key);
    touch_named(b, node);
    if (!given && (given = mem_zalloc(sizeof *given)) && map_set(&b->given, key, given, NULL) < 0) {
        mem_free(given);
        given = NULL;
    }
    if (given)
        *given += bytes;
    if (given && !*given)
        mem_free(map_remove(&b->given, key));
}

static void count_copies(struct volume_binding *b, const struct json *record, int by)
{
    for (const struct json *c = json_first(json_path(record, "spec.copies")); c; c = c->next) {
        const struct str node = json_path_str(c, "node");
        give(b, node, json_path_str(c, "diskID"), by * replicated_taken_bytes(record, node));
    }
}

/* A replicated volume counts by its record, as for the provisioner: its copies can outlast the PersistentVolume. */
static void record_changed(void *ctx, struct object *old, struct object *new)
{
    struct volume_binding *b = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *was = object_read(old, &a), *is = object_read(new, &a);
    if (json_equal(json_path(was, "spec.copies"), json_path(is, "spec.copies")) &&
        json_equal(json_path(was, "spec.deviceBytes"), json_path(is, "spec.deviceBytes")) &&
        !json_path(was, "spec.deletion") && !json_path(is, "spec.deletion"))
        return;
    count_copies(b, was, -1);
    count_copies(b, is, 1);
    if (old)
        b->host->retry(b->host, &sched_volume_binding, false);
}

/* Only in a cluster that replicates. On failure, the next class or volume tries again. */
static void watch_records(struct volume_binding *b)
{
    static const struct cache_handlers handlers = {.changed = record_changed};
    struct cache *records;
    if (!b->records_listener && (cache_set_get(b->host->caches, REPLICATED_VOLUMES_PATH, &records) < 0 ||
                                 cache_listen(records, &handlers, b, &b->records_listener) < 0))
        log_warn("the scheduler cannot watch the replicated volumes: out of memory");
}

/* by: 1 or -1 */
static void count(struct volume_binding *b, struct object *o, int by)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *volume = o ? object_json(o, &a) : NULL;
    const struct json *node = json_get(json_path(volume, "metadata.labels"), STORAGE_LOCAL_NODE);
    tell_users(b, json_path_cstr(volume, "spec.claimRef.namespace"), json_path_cstr(volume, "spec.claimRef.name"), true);
    if (storage_free(volume))
        touch_hosts(b, volume);
    if (by > 0 ? storage_free(volume) : node != NULL)
        b->host->retry(b->host, &sched_volume_binding, false);
    if (storage_is_replicated(volume))
        watch_records(b);
    else if (node)
        give(b, json_str(node), storage_disk_id_of_volume(volume), by * storage_volume_size(volume));
}

static void volume_changed(void *ctx, struct object *old, struct object *new)
{
    struct volume_binding *b = ctx;
    count(b, old, -1);
    count(b, new, 1);
}

/* Each attempt reads all claims of the pod, so a change of their conditions must not cause one. */
static bool affects_scheduling(const struct object *old, const struct object *new)
{
    static const char *const paths[] = {"metadata.uid", "metadata.annotations", "metadata.ownerReferences",
                                        "spec", "status.phase"};
    if (!old || !new || old->deleting != new->deleting)
        return true;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *before = object_read(old, &a), *after = object_read(new, &a);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        if (!json_equal(json_path(before, paths[i]), json_path(after, paths[i])))
            return true;
    return a.failed;
}

static void claim_changed(void *ctx, struct object *old, struct object *new)
{
    const struct object *claim = new ? new : old;
    tell_users(ctx, claim->namespace, claim->name, affects_scheduling(old, new));
}

static void class_changed(void *ctx, struct object *old, struct object *new)
{
    struct volume_binding *b = ctx;
    struct arena a CLEANUP_ARENA;
    (void)old;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *class = object_read(new, &a);
    csi_capacity_prepare(&b->csi_capacity, class);
    if (storage_class_replicates(class))
        watch_records(b);
    b->generation++;
    b->host->retry(b->host, &sched_volume_binding, true);
}

int volume_binding_start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err)
{
    struct volume_binding *b = mem_zalloc(sizeof *b);
    (void)args;
    if (!b)
        return err_set(err, E_NOMEM, "out of memory");
    b->host = b->csi_capacity.host = host;
    const struct {
        const char *path;
        struct cache **cache;
        struct cache_handlers handlers;
    } all[] = {{"/api/v1/persistentvolumes", &b->volumes, {.changed = volume_changed}},
               {"/api/v1/persistentvolumeclaims", &b->claims, {.changed = claim_changed}},
               {"/apis/storage.k8s.io/v1/storageclasses", &b->classes, {.changed = class_changed}}};
    int rc = 0;
    for (size_t i = 0; rc == 0 && host->caches && i < sizeof all / sizeof all[0]; i++) {
        rc = cache_set_get(host->caches, all[i].path, all[i].cache);
        if (rc == 0)
            rc = cache_listen(*all[i].cache, &all[i].handlers, b, &b->listeners[i]);
    }
    if (rc == 0 && b->volumes)
        rc = free_volumes_index(b->volumes);
    if (rc == 0 && b->volumes)
        rc = cache_set_get(host->caches, "/api/v1/pods", &b->pods);
    if (rc == 0 && b->pods)
        rc = cache_index_add(b->pods, "claim", storage_index_pod_claims);
    if (rc < 0) {
        volume_binding_stop(b);
        return err_set(err, -rc, "caches: %s", err_text(rc));
    }
    *ret_self = b;
    return 0;
}

void volume_binding_stop(void *self)
{
    struct volume_binding *b = self;
    for (size_t i = 0; i < sizeof b->listeners / sizeof b->listeners[0]; i++)
        cache_unlisten(b->listeners[i]);
    cache_unlisten(b->records_listener);
    csi_capacity_done(&b->csi_capacity);
    map_done(&b->given, mem_free);
    map_done(&b->taken, NULL);
    mem_free(b);
}
