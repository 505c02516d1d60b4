/* Where the copies lie, what they take of their disks, and their growth for a restore. */
#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "node/kubelet/replicas/replicas_int.h"
#include "node/kubelet/volumes/volume_space.h"

enum {
    ROOM_ASKED_MS = 30 * 1000, /* without another call, the restore has been given up */
    ROOM_WAIT_MS = 60 * 1000,
    SPARE_BYTES = 1 << 20, /* which every device has */
};

void replica_locate(struct replica *r, struct arena *a, const struct json *object)
{
    const struct node *n = r->all->node;
    const struct str id = json_path_str(replicated_copy(object, str_of(n->o.node_name)), "diskID");
    const struct json *node = id.n ? object_read(cache_get(n->self, "", n->o.node_name), a) : NULL;
    struct storage_disk disk = {.path = str_of(n->o.volumes_dir)};
    const bool is_ready = !id.n || storage_disk_by_id(storage_disks_of_node(a, node), id, &disk);
    const int64_t granted_bytes =
        json_path_str(object, "spec.deletion").n && r->presence == REPLICA_ABSENT
            ? 0
            : replicated_copy_bytes(json_path_i64(object, "spec.deviceBytes", 0));
    if (is_ready && !(r->directory && str_is(disk.path, r->directory))) {
        mem_free(r->directory);
        r->directory = mem_strndup(disk.path.p, disk.path.n);
        r->inspect_ms = 0;
    }
    if (is_ready != r->disk_is_ready ||
        r->is_deleted != (json_path_str(object, "spec.deletion").n > 0))
        r->inspect_ms = 0;
    if (r->is_deleted && !json_path_str(object, "spec.deletion").n && r->presence == REPLICA_ABSENT)
        r->presence = REPLICA_UNREADABLE; /* it may be among the deleted volumes */
    r->disk_is_ready = is_ready;
    r->is_deleted = json_path_str(object, "spec.deletion").n;
    if (granted_bytes != r->granted_bytes)
        volume_space_invalidate(n->volume_space);
    r->granted_bytes = granted_bytes;
}

const char *replica_path(const struct replica *r, struct arena *a)
{
    const char *path = arena_printf(a, "%s/%s", r->directory ? r->directory : "", r->name);
    return path ? path : "";
}

const char *replicas_directory(const struct node *n, const char *volume)
{
    const struct replica *r = replica_find(n->replicas, volume);
    return r && r->directory ? r->directory : n->o.volumes_dir;
}

const char *replicas_owner_of(const struct node *n, struct arena *a, const char *path)
{
    struct replica *r;
    LIST_EACH (r, &n->replicas->all, link) {
        const struct str own = str_of(replica_path(r, a));
        if (r->text && str_starts(str_of(path), own) && (!path[own.n] || path[own.n] == '/'))
            return r->name;
    }
    return NULL;
}

static const char *mounted_path(const struct replica *r, struct arena *a)
{
    return replicated_path(a, str_of(r->name), str_of(r->all->node->o.volumes_dir));
}

const struct json *replicas_and_data_disks(const struct node *n, struct arena *a,
                                           const struct json *node)
{
    const struct json *data_disks = storage_disks_of_node(a, node);
    struct replica *r;
    if (!n->replicas || list_empty(&n->replicas->all))
        return data_disks;
    struct json *all = data_disks ? json_clone(a, data_disks) : json_new(a, JSON_OBJECT);
    LIST_EACH (r, &n->replicas->all, link) {
        const char *path = r->usable ? mounted_path(r, a) : "", *slash = strrchr(path, '/');
        struct json *entry = slash ? json_object_at(a, all, slash) : NULL;
        if (entry) {
            json_set_str(a, entry, "path", str_make(path, (size_t)(slash - path)));
            json_set_i64(a, entry, "capacityBytes", r->stored.device_bytes);
        }
    }
    return all;
}

bool replicas_put_grants(const struct node *n, const char *directory, struct buf *fields)
{
    struct replica *r;
    if (!n->replicas)
        return true;
    LIST_EACH (r, &n->replicas->all, link)
        if (r->granted_bytes && r->directory && cstr_eq(r->directory, directory)) {
            field_put_cstr(fields, DISK_GRANT_NAME, r->name);
            field_put_u64(fields, DISK_GRANT_BYTES, (uint64_t)r->granted_bytes);
        }
    return !n->replicas->records || cache_synced(n->replicas->records);
}

/* ---- room for a restore ---- */

static bool is_asked(const struct replica *r)
{
    return r->room.asked_ms && replica_now_ms(r) - r->room.asked_ms < ROOM_ASKED_MS;
}

int64_t replica_needed_bytes(const struct replica *r)
{
    return is_asked(r) && r->room.needed_bytes > r->stored.device_bytes ? r->room.needed_bytes : 0;
}

static void measured(void *ctx, const struct runtime_result *result,
                     const struct runtime_room *room)
{
    struct replica *r = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const int64_t size = json_path_i64(replica_object(r, &a), "spec.sizeBytes", 0);
    const int64_t used = result->rc == 0 ? room->size_bytes - room->free_bytes : 0;
    r->room.measuring = false;
    r->room.needed_bytes =
        used > SPARE_BYTES ? replicated_device_bytes(size + (used < size ? used : size)) : 0;
    replica_wake(r);
}

bool replicas_make_room(struct node *n, const char *volume)
{
    struct replica *r = replica_find(n->replicas, volume);
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!r)
        return true;
    const bool is_first = !is_asked(r) && !r->room.measuring;
    r->room.asked_ms = replica_now_ms(r);
    if (is_first) {
        r->room.began_ms = r->room.asked_ms;
        r->room.needed_bytes = 0;
        r->room.measuring = true;
        n->runtime->ops->volume_room(n->runtime->self, mounted_path(r, &a), measured, r);
    }
    if (r->room.measuring)
        return false;
    const bool is_done = (r->mounted_bytes >= r->room.needed_bytes && r->usable) ||
                         json_path_str(replica_object(r, &a), "spec.growthError").n ||
                         replica_now_ms(r) - r->room.began_ms >= ROOM_WAIT_MS;
    if (is_done)
        r->room.asked_ms = 0;
    return is_done;
}
