/* Which deleted volumes stay, and which go. See deleted.h. */
#include "node/kubelet/volumes/deleted.h"

#include "kube/volume/claim_metadata.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/limits.h"
#include "lib/port/deleted_volume_metadata.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/volumes/deleted_int.h"

enum { CLEANUP_FIRST_MS = 10 * 1000, CLEANUP_MAX_MS = 3600 * 1000 };

/* ---- disks ---- */

static struct deleted_disk *find_disk(const struct deleted_volumes *d, struct str directory)
{
    struct deleted_disk *disk;
    LIST_EACH (disk, &d->disks, link)
        if (str_is(directory, disk->directory))
            return disk;
    return NULL;
}

/* NULL: out of memory. */
static struct deleted_disk *disk_at(struct deleted_volumes *d, struct str directory)
{
    struct deleted_disk *disk = find_disk(d, directory);
    if (disk || !(disk = mem_zalloc(sizeof *disk + directory.n + 1)))
        return disk;
    disk->owner = d;
    memcpy(disk->directory, directory.p, directory.n);
    list_init(&disk->volumes);
    list_init(&disk->requests);
    list_push_back(&d->disks, &disk->link);
    return disk;
}

static void free_requests(struct list *requests)
{
    struct deleted_request *r, *next;
    LIST_EACH_SAFE (r, next, requests, link) {
        mem_free(r->record);
        mem_free(r);
    }
}

static void disk_free(struct deleted_disk *disk)
{
    struct deleted_volume *v, *next;
    LIST_EACH_SAFE (v, next, &disk->volumes, link)
        deleted_volume_free(v);
    free_requests(&disk->requests);
    failing_keys_remove(&disk->owner->failing, disk->directory);
    list_remove(&disk->link);
    mem_free(disk);
}

/* An absent data disk is forgotten, so that no restore counts on it. */
static void follow_data_disks(struct deleted_volumes *d, const struct json *ready)
{
    struct deleted_disk *disk, *next;
    struct storage_disk unused;
    LIST_EACH_SAFE (disk, next, &d->disks, link) {
        const struct str id = data_disk_id_of_directory(str_of(disk->directory));
        if (id.n && !disk->calling && !storage_disk_by_id(ready, id, &unused))
            disk_free(disk);
    }
    for (const struct json *entry = json_first(ready); entry; entry = entry->next)
        if (data_disk_id_of_directory(json_path_str(entry, "path")).n)
            disk_at(d, json_path_str(entry, "path"));
}

/* ---- requests ---- */

void deleted_request_end(struct deleted_request *r, int rc, const char *message)
{
    list_remove(&r->link);
    r->done(r->ctx, &(struct runtime_result){rc, message});
    mem_free(r->record);
    mem_free(r);
}

static struct str directory_of(struct str path)
{
    const char *slash = path.n ? memrchr(path.p, '/', path.n) : NULL;
    return str_make(path.p, slash ? (size_t)(slash - path.p) : 0);
}

static void request(struct deleted_volumes *d, const struct deleted_request *what, struct str path,
                    const char *record)
{
    struct deleted_disk *disk = record[0] ? disk_at(d, directory_of(path)) : NULL;
    struct deleted_request *r = disk ? mem_zalloc(sizeof *r + path.n + 1) : NULL;
    if (!r || !(r->record = mem_strdup(record))) {
        mem_free(r);
        what->done(what->ctx, &(struct runtime_result){-E_NOMEM, "out of memory"});
        return;
    }
    r->action = what->action;
    r->done = what->done;
    r->ctx = what->ctx;
    r->fields = what->fields;
    memcpy(r->path, path.p, path.n);
    list_push_back(&disk->requests, &r->link);
    deleted_disk_proceed(disk);
}

void deleted_request_begin(struct deleted_volumes *d, const struct deleted_request *what,
                           struct str path)
{
    request(d, what, path, "{}");
}

struct deleted_disk *deleted_disk_of(const struct deleted_volumes *d, struct str path)
{
    return find_disk(d, directory_of(path));
}

bool deleted_volumes_takes(const struct json *volume)
{
    return storage_keeps_deleted(volume) && json_path_str(volume, "metadata.deletionTimestamp").n &&
           !str_is(json_path_str(volume, "status.phase"), "Bound") &&
           str_is(json_path_str(volume, "spec.persistentVolumeReclaimPolicy"), "Delete");
}

static void add_metadata(struct arena *a, struct json *record, const struct json *volume)
{
    const struct str text = storage_annotation(volume, STORAGE_CLAIM_METADATA);
    struct json *metadata;
    if (text.n && json_parse(a, text, NULL, &metadata, NULL) == 0 &&
        strlen(node_json_text(a, metadata)) <= DELETED_VOLUME_METADATA_MAX_BYTES)
        json_set(a, record, "metadata", metadata);
}

void deleted_volumes_keep(struct deleted_volumes *d, const struct json *volume, const char *copy,
                          runtime_done_fn *done, void *ctx)
{
    static const char *const members[][2] = {
        {"namespace", "spec.claimRef.namespace"},      {"claim", "spec.claimRef.name"},
        {"storageClassName", "spec.storageClassName"}, {"accessModes", "spec.accessModes"},
        {"capacity", "spec.capacity.storage"},         {"deleted", "metadata.deletionTimestamp"}};
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *record = json_new(&a, JSON_OBJECT);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++)
        if (json_path(volume, members[i][1]))
            json_set(&a, record, members[i][0], json_clone(&a, json_path(volume, members[i][1])));
    if (storage_is_encrypted(volume))
        json_set_bool(&a, record, "encrypted", true);
    const char *path = copy;
    if (copy)
        json_set_bool(&a, record, "replicated", true);
    else if (storage_disk_id_of_volume(volume).n)
        path = json_path_cstr(volume, "spec.local.path");
    else
        path = arena_printf(&a, "%s/%s", d->node->o.volumes_dir,
                            json_path_cstr(volume, "metadata.name"));
    if (strlen(node_json_text(&a, record)) > DELETED_VOLUME_RECORD_MAX_BYTES)
        record = json_new(&a, JSON_OBJECT);
    add_metadata(&a, record, volume);
    const char *text = node_json_text(&a, record);
    request(d, &(struct deleted_request){.action = DELETED_VOLUME_KEEP, .done = done, .ctx = ctx},
            str_of(path ? path : ""), a.failed ? "" : text);
}

bool deleted_volumes_may_keep(const struct deleted_volumes *d, const char *path)
{
    const struct deleted_disk *disk = deleted_disk_of(d, str_of(path));
    const struct deleted_volume *v;
    if (!disk || !disk->known)
        return true;
    LIST_EACH (v, &disk->volumes, link)
        if (cstr_eq(v->path, path))
            return true;
    return false;
}

void deleted_volumes_purge(struct deleted_volumes *d, const char *path, runtime_done_fn *done,
                           void *ctx)
{
    const struct str own = str_make(path, strlen(path) - strlen(DELETED_VOLUME_SUFFIX));
    const struct deleted_disk *disk = find_disk(d, directory_of(own));
    const struct deleted_request purge = {.action = DELETED_VOLUME_PURGE, .done = done, .ctx = ctx};
    struct deleted_volume *v;
    if (disk)
        LIST_EACH (v, &disk->volumes, link)
            if (str_is(own, v->path) && !deleted_volume_is_wanted(d, v)) {
                request(d, &purge, own, "{}");
                return;
            }
    done(ctx, &(struct runtime_result){-E_NOT_FOUND, "there is no such deleted volume"});
}

const char *deleted_volumes_record(const struct deleted_volumes *d, struct str path)
{
    const struct str suffix = STR(DELETED_VOLUME_RECORD_SUFFIX);
    const struct deleted_disk *disk =
        str_ends(path, suffix) ? find_disk(d, directory_of(path)) : NULL;
    const struct deleted_volume *v;
    if (disk)
        LIST_EACH (v, &disk->volumes, link)
            if (str_is(str_make(path.p, path.n - suffix.n), v->path))
                return v->record;
    return NULL;
}

void deleted_volumes_changed(struct deleted_volumes *d, const char *path)
{
    struct deleted_disk *disk;
    LIST_EACH (disk, &d->disks, link)
        disk->must_list |= strstr(path, DELETED_VOLUME_SUFFIX) && !list_empty(&disk->volumes);
}

/* ---- space ---- */

/* A listing only logs what it cannot finish, so the next measurement tells whether it failed. */
static void follow_interrupted_work(struct deleted_disk *disk, int64_t count)
{
    const int64_t now_ms = loop_now_ms(disk->owner->node->loop);
    if (count && disk->cleanup_tried)
        failing_keys_add(&disk->owner->failing, disk->directory, "",
                         "cannot finish an interrupted purge or restore of a volume; the node's "
                         "log has the cause, and it tries again within an hour");
    if (count > disk->purging_count) {
        backoff_reset(&disk->cleanup_backoff);
        disk->cleanup_ms = now_ms;
    }
    disk->purging_count = count;
    disk->cleanup_tried = false;
    if (count && now_ms >= disk->cleanup_ms) {
        disk->must_list = true;
        disk->cleanup_ms =
            now_ms + backoff_next_exact(&disk->cleanup_backoff, CLEANUP_FIRST_MS, CLEANUP_MAX_MS);
    }
}

void deleted_volumes_observe(struct deleted_volumes *d, const char *directory,
                             const struct disk_space *space)
{
    struct deleted_disk *disk = disk_at(d, str_of(directory));
    struct deleted_volume *v;
    int64_t count = 0;
    if (!disk)
        return;
    LIST_EACH (v, &disk->volumes, link)
        count++;
    disk->known |= count == space->deleted_count;
    disk->must_list |= count != space->deleted_count;
    follow_interrupted_work(disk, space->purging_count);
    deleted_disk_proceed(disk);
}

bool deleted_volumes_busy(const struct deleted_volumes *d, const char *directory)
{
    const struct deleted_disk *disk = find_disk(d, str_of(directory));
    return disk && disk->calling && disk->action != DELETED_VOLUME_SET_RECORD;
}

int64_t deleted_volumes_bytes(const struct deleted_volumes *d, const char *directory)
{
    const struct deleted_disk *disk = find_disk(d, str_of(directory));
    struct deleted_volume *v;
    int64_t sum = 0;
    if (disk)
        LIST_EACH (v, &disk->volumes, link)
            sum += v->used[DISK_BYTES];
    return sum;
}

bool deleted_volumes_reclaim(struct deleted_volumes *d, const char *directory, enum disk_unit unit,
                             int64_t amount)
{
    struct deleted_disk *disk = find_disk(d, str_of(directory));
    struct deleted_volume *v;
    bool any = false;
    if (!disk || loop_now_ms(d->node->loop) < disk->retry_ms)
        return false;
    if (deleted_volumes_busy(d, directory))
        return true;
    LIST_EACH (v, &disk->volumes, link)
        if (amount > 0 && !deleted_volume_is_wanted(d, v)) {
            v->purge_reason = "its space was needed";
            amount -= v->used[unit];
            any = true;
        }
    deleted_disk_proceed(disk);
    return any;
}

/* ---- time ---- */

bool deleted_volume_is_expired(const struct deleted_volumes *d, const struct deleted_volume *v)
{
    return loop_now_ms(d->node->loop) - v->since_ms >= 1000LL * DELETED_VOLUMES_KEPT_S;
}

/* How many are not about to be purged. The smallest goes first, so that many empty claims cannot
 * displace a full one. What an undo needs is not counted: a volume has at most one of those. */
static size_t count_staying(const struct deleted_volumes *d, struct deleted_volume **ret_smallest)
{
    struct deleted_disk *disk;
    struct deleted_volume *v;
    size_t count = 0;
    LIST_EACH (disk, &d->disks, link)
        LIST_EACH (v, &disk->volumes, link)
            if (!v->purge_reason && !v->undo_part &&
                (count++ == 0 || v->used[DISK_BYTES] < (*ret_smallest)->used[DISK_BYTES]))
                *ret_smallest = v;
    return count;
}

static void expire(struct deleted_volumes *d, const struct json *published)
{
    struct deleted_disk *disk;
    struct deleted_volume *v;
    LIST_EACH (disk, &d->disks, link)
        LIST_EACH (v, &disk->volumes, link)
            if (deleted_volume_is_expired(d, v) && !json_get(published, v->path))
                v->purge_reason = "it was kept for a day";
    while (count_staying(d, &v) > DELETED_VOLUMES_MAX)
        v->purge_reason = "the node has too many deleted volumes";
}

static void proceed(struct deleted_volumes *d)
{
    struct deleted_disk *disk;
    LIST_EACH (disk, &d->disks, link)
        deleted_disk_proceed(disk);
}

void deleted_volumes_sync(struct deleted_volumes *d)
{
    const struct node *n = d->node;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_json(cache_get(n->self, "", n->o.node_name), &a);
    const struct json *ready = replicas_and_data_disks(n, &a, node);
    const struct json *published = storage_deleted_volumes(&a, node);
    if (node && !a.failed && !node_is_offline(n) && cache_synced(d->volumes)) {
        follow_data_disks(d, ready);
        expire(d, published);
        deleted_volumes_publish(d);
    }
    proceed(d);
}

/* ---- life ---- */

static void writer_ready(void *ctx)
{
    deleted_volumes_sync(ctx);
}

static void volume_changed(void *ctx, struct object *old, struct object *new)
{
    if (new && !new->deleting && (!old || old->deleting))
        proceed(ctx);
}

int deleted_volumes_new(struct node *n, struct cache *volumes, struct deleted_volumes **ret_deleted)
{
    static const struct cache_handlers handlers = {.changed = volume_changed};
    struct deleted_volumes *d = mem_zalloc(sizeof *d);
    if (!d)
        return -E_NOMEM;
    d->node = n;
    d->volumes = volumes;
    list_init(&d->disks);
    list_init(&d->unpublished);
    list_init(&d->publishing);
    list_init(&d->replaced_calls);
    failing_keys_init(&d->failing, n->loop, NULL, "deleted-volumes");
    node_writer_init(&d->writer, &(struct node_writer_options){.client = n->client,
                                                               .node_name = n->o.node_name,
                                                               .subject = "list of deleted volumes",
                                                               .ready = writer_ready,
                                                               .ctx = d});
    const int rc = disk_at(d, str_of(n->o.volumes_dir))
                       ? cache_listen(volumes, &handlers, d, &d->listener)
                       : -E_NOMEM;
    if (rc < 0) {
        deleted_volumes_free(d);
        return rc;
    }
    *ret_deleted = d;
    return 0;
}

void deleted_volumes_free(struct deleted_volumes *d)
{
    struct deleted_disk *disk, *next;
    if (!d)
        return;
    node_writer_done(&d->writer);
    cache_unlisten(d->listener);
    LIST_EACH_SAFE (disk, next, &d->disks, link)
        disk_free(disk);
    free_requests(&d->unpublished);
    free_requests(&d->publishing);
    replaced_calls_free(d);
    failing_keys_done(&d->failing);
    mem_free(d);
}
