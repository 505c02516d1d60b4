/* See disks.h. One job a volume: remove or rename the directory, then let the object go. What fails comes again. */
#include "node/kubelet/volumes/disks.h"

#include "kube/client/failing_keys.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/context.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_copy.h"
#include "kube/volume/volume_path.h"

enum { AGAIN_MS = 5 * 1000 };

struct disks {
    struct node *node;
    struct cache *volumes; /* of this node */
    struct cache_listener *listener;
    struct list jobs;
    struct loop_timer again;
    struct failing_keys failing; /* by the volume's name */
};

struct job {
    struct list link;
    struct disks *disks;
    char *name;
    struct client_call *call;
    bool removing;
    bool marking; /* as made: it is repeated until the API has it */
    int64_t revision; /* of the object that is being let go */
};

static struct job *job_new(struct disks *d, const char *name, bool removing)
{
    struct job *j = mem_zalloc(sizeof *j);
    char *copy = j ? mem_strdup(name) : NULL;
    if (!copy) {
        mem_free(j);
        return NULL;
    }
    *j = (struct job){.disks = d, .name = copy, .removing = removing};
    list_init(&j->link);
    list_push_back(&d->jobs, &j->link);
    return j;
}

static void job_free(struct job *j)
{
    list_remove(&j->link);
    mem_free(j->name);
    mem_free(j);
}

static void look_again(struct disks *d)
{
    if (!loop_timer_armed(&d->again))
        loop_timer_set(d->node->loop, &d->again, AGAIN_MS);
}

static bool has_finalizer(const struct json *volume)
{
    for (const struct json *f = json_first(json_path(volume, "metadata.finalizers")); f; f = f->next)
        if (str_is(json_str(f), STORAGE_LOCAL))
            return true;
    return false;
}

/* False once someone else has done what a job may be for. */
static bool may_need_job(const struct object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = o ? object_json(o, &a) : NULL;
    return volume && ((o->deleting && has_finalizer(volume) && !storage_is_replicated(volume)) || !storage_annotation(volume, STORAGE_LOCAL_MADE).n ||
                      storage_annotation(volume, STORAGE_CLONE_OF).n);
}

/* is_outage: of the API, which health reports as such. */
static void job_failed(struct job *j, const char *message, bool is_outage)
{
    log_warn("volume %s: %s", j->name, message);
    if (!is_outage && may_need_job(cache_get(j->disks->volumes, "", j->name)))
        failing_keys_add(&j->disks->failing, j->name, "persistentvolumes", message);
    look_again(j->disks);
    if (!j->marking)
        job_free(j);
}

static void let_go(struct job *j);

static void told(void *ctx, const struct client_reply *r)
{
    struct job *j = ctx;
    j->call = NULL;
    struct object *o = j->removing && r->rc == -E_CONFLICT ? cache_get(j->disks->volumes, "", j->name) : NULL;
    if (o && o->resource_version != j->revision) {
        let_go(j);
        return;
    }
    if (o)
        look_again(j->disks); /* or sooner, when the change arrives */
    if (r->rc == 0)
        failing_keys_remove(&j->disks->failing, j->name);
    if (r->rc < 0 && r->rc != -E_NOT_FOUND && r->rc != -E_CONFLICT)
        job_failed(j, r->message, r->status == 0 || r->status > 500);
    else
        job_free(j);
}

/* patch: of the volume's metadata. */
static void tell(struct job *j, const char *type, struct arena *a, struct json *metadata)
{
    struct json *patch = json_new(a, JSON_OBJECT);
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_BODY_BYTES);
    json_set(a, patch, "metadata", metadata);
    json_write(&text, patch);
    struct client_request q = {.method = "PATCH", .content_type = type, .body = buf_str(&text),
                               .path = client_path(a, NULL, "v1", NULL, "persistentvolumes", j->name, NULL)};
    if (a->failed || text.failed ||
        client_do(j->disks->node->client, &q, told, j, &j->call) < 0)
        job_failed(j, "cannot send a request to the API server", false);
}

/* The directory is gone: the object may go. One that a restore has brought back keeps its finalizer. */
static void let_go(struct job *j)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct object *o = cache_get(j->disks->volumes, "", j->name);
    if (!o || !o->deleting) {
        job_free(j);
        return;
    }
    j->revision = o->resource_version;
    struct json *metadata = json_new(&a, JSON_OBJECT);
    json_set_str(&a, metadata, "resourceVersion", json_path_str(object_json(o, &a), "metadata.resourceVersion"));
    json_append(&a, json_array_at(&a, metadata, "$deleteFromPrimitiveList/finalizers"), json_new_cstr(&a, STORAGE_LOCAL));
    tell(j, "application/strategic-merge-patch+json", &a, metadata);
}

static void removed(void *ctx, const struct runtime_result *r)
{
    struct job *j = ctx;
    if (r->rc < 0)
        job_failed(j, r->message, false);
    else
        let_go(j);
}

bool disks_is_removing(const struct disks *d, const char *name)
{
    struct job *j;
    LIST_EACH (j, &d->jobs, link)
        if (j->removing && cstr_eq(j->name, name))
            return true;
    return false;
}

static bool is_ready(const struct disks *d, struct arena *a, struct str data_disk)
{
    struct storage_disk unused;
    const struct json *node = object_json(cache_get(d->node->self, "", d->node->o.node_name), a);
    return storage_disk_by_id(storage_disks_of_node(a, node), data_disk, &unused);
}

/* Only what was made for a claim, by name: the directory is named like its volume. */
static bool look(void *ctx, struct object *o)
{
    struct disks *d = ctx;
    struct runtime *rt = d->node->runtime;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *volume = o->deleting && !disks_is_removing(d, o->name) ? object_json(o, &a) : NULL;
    if (!volume || !has_finalizer(volume) || storage_is_replicated(volume) ||
        str_is(json_path_str(volume, "status.phase"), "Bound")) /* protected until its claim is gone */
        return true;
    bool keep = !str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete");
    struct str data_disk = storage_disk_id_of_volume(volume);
    const char *path = json_path_cstr(volume, "spec.local.path");
    bool waits = !keep && data_disk.n && !is_ready(d, &a, data_disk); /* the controller reports that */
    struct job *j = waits || volume_copies_need(d->node, o->name) ? NULL : job_new(d, o->name, true);
    if (!j)
        look_again(d);
    else if (keep || (data_disk.n && !cstr_eq(strrchr(path, '/') + 1, o->name)))
        let_go(j);
    else if (deleted_volumes_takes(volume))
        deleted_volumes_keep(d->node->deleted_volumes, volume, NULL, removed, j);
    else
        rt->ops->volume_remove(rt->self, data_disk.n ? path : o->name, removed, j);
    return true;
}

static void resized(void *ctx, const struct runtime_result *r)
{
    (void)ctx;
    if (r->rc < 0)
        log_warn("%s", r->message); /* told again when a pod mounts it */
}

/* A volume in use has grown. */
static void resize(struct disks *d, struct object *old, struct object *new)
{
    struct runtime *rt = d->node->runtime;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *was = object_json(old, &a), *is = object_json(new, &a);
    if (!storage_annotation(is, STORAGE_LOCAL_MADE).n || storage_volume_size(was) == storage_volume_size(is))
        return;
    struct runtime_volume v = {.pod_uid = "", .name = new->name, .kind = RUNTIME_VOLUME_PATH, .fs_group = -1,
                               .size_limit_bytes = storage_volume_size(is), .path = disks_volume_path(d->node, &a, is)};
    rt->ops->volume_set(rt->self, &v, resized, d);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct disks *d = ctx;
    if (old && d->failing.by_key.count && !may_need_job(new))
        failing_keys_remove(&d->failing, old->name);
    if (new && old && !new->deleting)
        resize(ctx, old, new);
    if (new)
        look(ctx, new);
}

/* value: NULL removes it. */
static void annotate(struct job *j, const char *key, const char *value)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *metadata = json_new(&a, JSON_OBJECT);
    json_set(&a, json_object_at(&a, metadata, "annotations"), key, value ? json_new_cstr(&a, value) : json_new(&a, JSON_NULL));
    tell(j, "application/merge-patch+json", &a, metadata);
}

static void on_again(void *ctx)
{
    struct disks *d = ctx;
    struct job *j;
    LIST_EACH (j, &d->jobs, link)
        if (j->marking && !j->call)
            annotate(j, STORAGE_LOCAL_MADE, "true");
    cache_each(d->volumes, look, d);
}

void disks_made(struct disks *d, const char *volume)
{
    struct job *j = job_new(d, volume, false);
    if (!j)
        return;
    j->marking = true;
    annotate(j, STORAGE_LOCAL_MADE, "true");
}

void disks_cloned(struct disks *d, const char *volume)
{
    struct job *j = job_new(d, volume, false);
    if (j)
        annotate(j, STORAGE_CLONE_OF, NULL);
}

const char *disks_volume_path(const struct node *n, struct arena *a, const struct json *volume)
{
    return storage_volume_path(a, volume, str_of(n->o.volumes_dir));
}

struct cache *disks_volumes(const struct disks *d)
{
    return d->volumes;
}

int disks_new(struct node *n, struct disks **ret_disks)
{
    struct disks *d = mem_zalloc(sizeof *d);
    struct cache_handlers handlers = {.changed = changed, .synced = on_again};
    char selector[400];
    if (!d)
        return -E_NOMEM;
    d->node = n;
    list_init(&d->jobs);
    loop_timer_init(&d->again, on_again, d);
    failing_keys_init(&d->failing, n->loop, NULL, "local-volumes");
    STR_MUST_FORMAT(selector, sizeof selector, STORAGE_LOCAL_NODE "=%s", n->o.node_name);
    int rc = cache_new(n->client, "/api/v1/persistentvolumes", NULL, selector, &d->volumes);
    if (rc == 0)
        rc = cache_listen(d->volumes, &handlers, d, &d->listener);
    if (rc < 0) {
        disks_free(d);
        return rc;
    }
    *ret_disks = d;
    return 0;
}

void disks_free(struct disks *d)
{
    struct job *j, *next;
    if (!d)
        return;
    LIST_EACH_SAFE (j, next, &d->jobs, link) {
        if (j->call)
            client_cancel(d->node->client, j->call);
        job_free(j);
    }
    failing_keys_done(&d->failing);
    cache_unlisten(d->listener);
    cache_free(d->volumes);
    loop_timer_cancel(d->node->loop, &d->again);
    mem_free(d);
}
