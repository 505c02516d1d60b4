/* See volume_keys.h. */
#include "node/kubelet/volumes/volume_keys.h"

#include "kube/client/node_writer.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/data_disk.h"
#include "node/kubelet/context.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/disks.h"

enum {
    RETRY_MIN_MS = 2000,
    RETRY_MAX_MS = 2 * 60 * 1000, /* each attempt on a locked disk runs PBKDF2 */
    REFRESH_MS = 10 * 60 * 1000,
    MISSED_PAUSE_MS = 5000,
};

#define BY_DIRECTORY "directory" /* an ordered index: one of these, and the directory */
enum { ENCRYPTED = 'e', PLAIN = 'p' };

struct volume_keys {
    struct node *node;
    struct cache_listener *volumes_listener, *node_listener;
    struct loop_timer timer;
    struct backoff backoff;
    bool running, again, awaited;
    bool in_use, known; /* the latter: `problems` is */
    int64_t ended_ms;
    char *problems; /* the annotation's value; NULL: there are none */
    struct node_writer writer;
};

struct volume_walk {
    struct node *node;
    const struct json *problems;
};

enum runtime_encryption volume_keys_encryption(const struct node *n, const struct json *volume)
{
    if (storage_is_encrypted(volume))
        return RUNTIME_ENCRYPT_REQUIRED;
    if (storage_is_replicated(volume))
        return 0;
    return json_path_bool(n->o.settings, "storage.encrypt", false) ? RUNTIME_ENCRYPT_IF_NEW : 0;
}

/* The directory of volumes in which this one needs a key; empty if it needs none. A replicated
 * volume has its own, but its consistent copies need that of their disk. */
static struct str directory_of(const struct node *n, struct arena *a, const struct json *volume)
{
    if (storage_is_replicated(volume) && storage_is_encrypted(volume))
        return str_of(replicas_directory(n, json_path_cstr(volume, "metadata.name")));
    const char *path = disks_volume_path(n, a, volume), *slash = strrchr(path, '/');
    return slash && volume_keys_encryption(n, volume) ? str_make(path, (size_t)(slash - path))
                                                      : STR("");
}

/* ---- reports ---- */

void volume_keys_sync(struct volume_keys *k)
{
    const struct node *n = k->node;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (k->known && !node_is_offline(n))
        node_writer_sync(
            &k->writer, &a, object_read(cache_get(n->self, "", n->o.node_name), &a),
            node_annotation_patch(&a, STORAGE_ENCRYPTION_PROBLEMS, str_of(k->problems)), NULL);
}

static void writer_ready(void *ctx)
{
    volume_keys_sync(ctx);
}

static bool warn_claim(void *ctx, struct object *o)
{
    const struct volume_walk *w = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = object_read(o, &a), *ref = json_path(volume, "spec.claimRef");
    const struct json *problem = json_get_str(w->problems, directory_of(w->node, &a, volume));
    const bool is_new = !storage_annotation(volume, STORAGE_LOCAL_MADE).n;
    const struct object claim = {.namespace = json_path_cstr(ref, "namespace"),
                                 .name = json_path_cstr(ref, "name"),
                                 .uid = json_path_cstr(ref, "uid")};
    if (!problem || !claim.name[0] || storage_is_replicated(volume) ||
        !(is_new || storage_is_encrypted(volume)))
        return true;
    const char *message = arena_printf(&a, "%s on node %s: %s", problem->key.p,
                                       w->node->o.node_name, json_path_cstr(problem, "message"));
    if (message)
        events_warn(w->node, "PersistentVolumeClaim", &claim, "VolumeEncryptionFailed", message);
    return true;
}

static void take_problems(struct volume_keys *k, struct arena *a, const struct json *problems)
{
    const char *text = json_count(problems) ? node_json_text(a, problems) : NULL;
    if (text && !cstr_eq(text, k->problems ? k->problems : ""))
        for (const struct json *p = json_first(problems); p; p = p->next)
            log_warn("the key of the volumes in %s: %s", p->key.p, json_path_cstr(p, "message"));
    node_text_set(&k->problems, a->failed ? NULL : text);
    k->known = !text || k->problems;
    if (text)
        cache_each(disks_volumes(k->node->disks), warn_claim,
                   &(struct volume_walk){.node = k->node, .problems = problems});
    volume_keys_sync(k);
}

/* ---- the operation ---- */

static void take_result(struct volume_keys *k, const struct operation_result *r)
{
    struct node *n = k->node;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (r->rc == 0) {
        k->in_use = json_path_bool(r->body, "inUse", false);
        take_problems(k, &a, json_get(r->body, "problems"));
    } else if (k->in_use && r->rc != -E_BUSY && r->rc != -E_UNAVAILABLE) {
        struct json *problems = json_new(&a, JSON_OBJECT);
        json_set_cstr(&a, json_object_at(&a, problems, n->o.volumes_dir), "message", r->message);
        take_problems(k, &a, problems);
    }
    for (const struct json *d = json_first(json_get(r->body, "updated")); d; d = d->next)
        events_node(n, "Normal", "VolumeKeyStored",
                    "the key of the volumes in %s is stored for this node and its passphrase",
                    json_cstr(d));
}

static void operated(void *ctx, const struct operation_result *r)
{
    struct volume_keys *k = ctx;
    struct loop *loop = k->node->loop;
    const bool was_awaited = k->awaited;
    take_result(k, r);
    k->running = false;
    k->awaited = k->again;
    k->ended_ms = loop_now_ms(loop);
    if (k->again || json_path_bool(r->body, "onTrial", false))
        loop_timer_set(loop, &k->timer, k->again ? 0 : RETRY_MIN_MS);
    else if (r->rc < 0 || k->problems)
        loop_timer_set(loop, &k->timer, backoff_next(&k->backoff, RETRY_MIN_MS, RETRY_MAX_MS));
    else if (k->in_use)
        loop_timer_set(loop, &k->timer, REFRESH_MS);
    if (was_awaited)
        node_pods_wake(k->node);
    if (k->in_use && (was_awaited || json_count(json_get(r->body, "updated"))) &&
        k->node->o.keys_changed)
        k->node->o.keys_changed(k->node->o.ctx);
}

static void index_directory(const struct json *volume, void (*emit)(void *, const char *),
                            void *arg)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *path = json_path_cstr(volume, "spec.local.path"), *slash = strrchr(path, '/');
    if (slash && slash != path)
        emit(arg, arena_printf(&a, "%c%.*s", storage_is_encrypted(volume) ? ENCRYPTED : PLAIN,
                               (int)(slash - path), path));
}

static bool keep_first(void *ctx, struct object *o)
{
    *(struct object **)ctx = o;
    return false;
}

/* Visits each directory of volumes, not each volume. The index has the stored paths. */
static void add_wanted(const struct node *n, struct arena *a, struct json *wanted)
{
    const struct cache *volumes = disks_volumes(n->disks);
    for (const char *at = ""; at && (at = cache_index_from(volumes, BY_DIRECTORY, at));) {
        struct object *first = NULL;
        cache_index_each(volumes, BY_DIRECTORY, at, keep_first, &first);
        const struct str directory = directory_of(n, a, first ? object_json(first, a) : NULL);
        if (directory.n)
            json_set_key(a, wanted, arena_str(a, directory), json_new(a, JSON_OBJECT));
        at = arena_printf(a, "%s\x01", at);
    }
}

static void operate(void *ctx)
{
    struct volume_keys *k = ctx;
    const struct machine_operations *o = &k->node->o.operations;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *arguments = json_new(&a, JSON_OBJECT);
    struct json *wanted = json_object_at(&a, arguments, "wanted");
    add_wanted(k->node, &a, wanted);
    k->in_use |= json_count(wanted) > 0;
    k->running = true;
    k->again = false;
    const int rc = a.failed
                       ? -E_NOMEM
                       : o->request(o->self, OPERATION_VOLUME_KEYS, arguments, -1, operated, k);
    if (rc < 0)
        operated(k, &(struct operation_result){.rc = rc, .message = err_text(rc), .fd = -1});
}

static void operate_now(struct volume_keys *k)
{
    if (!k->node->o.operations.request || !k->node->o.volumes_dir[0])
        return;
    backoff_reset(&k->backoff);
    k->again = k->awaited = true;
    if (!k->running)
        loop_timer_set(k->node->loop, &k->timer, 0);
}

bool volume_keys_are_awaited(const struct volume_keys *k)
{
    return k->awaited;
}

void volume_keys_missed(struct volume_keys *k)
{
    if (!k->problems && !k->running && loop_now_ms(k->node->loop) - k->ended_ms >= MISSED_PAUSE_MS)
        operate_now(k);
}

/* ---- what changes ---- */

static bool needs_key(const struct volume_keys *k, const struct object *o)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return o && directory_of(k->node, &a, object_read(o, &a)).n;
}

static void volume_changed(void *ctx, struct object *old, struct object *new)
{
    struct volume_keys *k = ctx;
    if (new ? needs_key(k, new) && !needs_key(k, old) : k->problems != NULL)
        operate_now(k);
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (new && !str_eq(storage_annotation(object_read(old, &a), DATA_DISKS_ANNOTATION),
                       storage_annotation(object_read(new, &a), DATA_DISKS_ANNOTATION)))
        operate_now(ctx);
}

int volume_keys_new(struct node *n, struct volume_keys **ret_keys)
{
    static const struct cache_handlers volumes = {.changed = volume_changed},
                                       self = {.changed = node_changed};
    struct volume_keys *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->node = n;
    loop_timer_init(&k->timer, operate, k);
    node_writer_init(&k->writer, &(struct node_writer_options){.client = n->client,
                                                               .node_name = n->o.node_name,
                                                               .subject = "list of locked volumes",
                                                               .ready = writer_ready,
                                                               .ctx = k});
    int rc = cache_index_add_ordered(disks_volumes(n->disks), BY_DIRECTORY, index_directory);
    if (rc == 0)
        rc = cache_listen(disks_volumes(n->disks), &volumes, k, &k->volumes_listener);
    if (rc < 0 || (rc = cache_listen(n->self, &self, k, &k->node_listener)) < 0) {
        volume_keys_free(k);
        return rc;
    }
    operate_now(k);
    *ret_keys = k;
    return 0;
}

void volume_keys_free(struct volume_keys *k)
{
    if (!k)
        return;
    if (k->running)
        k->node->o.operations.cancel(k->node->o.operations.self, k);
    node_writer_done(&k->writer);
    if (k->volumes_listener)
        cache_unlisten(k->volumes_listener);
    if (k->node_listener)
        cache_unlisten(k->node_listener);
    loop_timer_cancel(k->node->loop, &k->timer);
    mem_free(k->problems);
    mem_free(k);
}
