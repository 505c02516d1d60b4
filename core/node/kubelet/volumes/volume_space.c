/* See volume_space.h. */
#include "node/kubelet/volumes/volume_space.h"

#include "kube/client/node_writer.h"
#include "kube/health/node.h"
#include "kube/health/pressure.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_capacity.h"
#include "kube/volume/volume_copy.h"
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/context.h"
#include "node/kubelet/replicas/replicas.h"
#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/deleted.h"
#include "node/kubelet/volumes/disks.h"

enum { MIB = 1 << 20, HOST_SHARE_OF_MARGIN = 4, MESSAGE_BYTES = 512 };
enum { SLOW_PAUSE_MS = 30 * 1000, PAUSE_PER_SLOW_MS = 300 };
/* A measurement visits every volume, so changes of volumes are gathered for this long for each. */
enum { GATHER_MS_PER_VOLUME = 20, GATHER_MIN_VOLUMES = 10, GATHER_MAX_MS = 10 * 1000 };
/* A published capacity lies up to two steps below the measured one, so that it seldom changes. */
enum { STEPS_IN_UNGRANTED = 32, MAX_STEP_BYTES = 1 << 30 };
/* What volumes may write between two measurements: this share of the disk, but no less. */
enum { HEADROOM_SHARE = 10 };
#define MIN_HEADROOM_BYTES (INT64_C(8) << 30)

struct disk {
    struct volume_space *owner;
    char id[DATA_DISK_ID_BYTES]; /* empty: the system disk */
    bool busy, outdated, responded, failed;
    bool measured, grants_unknown;
    bool invalid;    /* the measurement in progress */
    char *directory; /* of the last measurement */
    int64_t deleted_bytes;
    int64_t began_ms, due_ms;
    struct disk_space space;
    char missing_claim[MESSAGE_BYTES]; /* NAMESPACE/NAME of space.missing_hash; or empty */
};

struct volume_space {
    struct node *node;
    struct cache *volumes;
    struct cache_listener *volumes_listener, *self_listener;
    struct loop_task task;
    struct loop_timer gathering;
    struct node_writer writer;
    struct machine_usage usage;
    bool connected;
    struct disk system;
    struct map data_disks; /* ID -> struct disk */
    char host_paths_full[MESSAGE_BYTES];
};

static int64_t clamp(int64_t value, int64_t min, int64_t max)
{
    return value < min ? min : value > max ? max : value;
}

static int64_t margin_bytes(const struct volume_space *s)
{
    return clamp(s->usage.disk_bytes / 100 * VOLUME_SPACE_MARGIN_PERCENT, 0,
                 VOLUME_SPACE_MARGIN_MAX_BYTES);
}

/* What neither volumes nor hostPaths may take of the system disk. */
static int64_t keep(const struct volume_space *s, enum disk_unit unit)
{
    const struct json *pods = json_get(s->node->o.settings, "pods");
    const enum pressure_signal signal = unit == DISK_BYTES ? PRESSURE_DISK : PRESSURE_INODES;
    const int64_t size = s->usage.disk_bytes, all = unit == DISK_BYTES ? size : s->usage.inodes;
    const int64_t more =
        clamp(json_path_i64(pods, "system_reserved.ephemeral_storage", 0), 0, size) +
        margin_bytes(s);
    struct pressure p;
    pressure_init(&p, json_get(pods, "eviction"));
    const int64_t hard = clamp(pressure_threshold(p.hard[signal], all), 0, all);
    return clamp(pressure_threshold(p.soft[signal], all), hard, all) +
           (size ? (int64_t)((__int128)more * all / size) : 0);
}

static const struct json *own_node(const struct volume_space *s, struct arena *a)
{
    return object_json(cache_get(s->node->self, "", s->node->o.node_name), a);
}

/* ---- capacities ---- */

static int64_t requested_bytes(const struct node *n)
{
    struct map_iter it;
    void *pod;
    int64_t sum = 0;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &pod);)
        if (admit_counts(pod))
            sum += clamp(allocation_requests(pod)->storage_bytes, 0, n->o.storage_bytes);
    return sum;
}

/* Space that has become free since the last measurement may be that of a volume. */
static int64_t capacity_of(const struct volume_space *s, const struct disk *d)
{
    const int64_t now = s->usage.disk_available_bytes;
    if (d->id[0])
        return d->space.available_bytes + d->space.filled_bytes + d->deleted_bytes;
    const int64_t ours = !d->measured
                             ? now
                             : clamp(d->space.available_bytes, 0, d->space.slow ? now : INT64_MAX) +
                                   d->space.filled_bytes + d->deleted_bytes;
    return ours - keep(s, DISK_BYTES) - requested_bytes(s->node);
}

static void put_capacity(const struct disk *d, struct arena *a, const struct json *published,
                         struct json *capacities)
{
    const struct str key = storage_capacity_key(str_of(d->id));
    const int64_t before = json_i64(json_get_str(published, key), -1);
    const int64_t now = clamp(capacity_of(d->owner, d), 0, INT64_MAX);
    const int64_t step =
        clamp((now - d->space.granted_bytes) / STEPS_IN_UNGRANTED, MIB, MAX_STEP_BYTES);
    const bool holds = before >= 0 && (!d->measured || (before <= now && now - before <= 2 * step));
    json_set_key(a, capacities, key,
                 json_new_i64(a, holds ? before : clamp(now - step, 0, now) / MIB * MIB));
}

static struct json *capacities(const struct volume_space *s, struct arena *a,
                               const struct json *node)
{
    const struct json *published = storage_capacities_of_node(a, node);
    struct json *all = json_new(a, JSON_OBJECT);
    json_set_cstr(a, all, STORAGE_CAPACITY_RUNTIME,
                  arena_printf(a, "keelson://%s", s->node->o.version));
    put_capacity(&s->system, a, published, all);
    for (const struct json *entry = json_first(storage_disks_of_node(a, node)); entry;
         entry = entry->next) {
        const struct disk *d =
            map_get(&s->data_disks, data_disk_id_of_directory(json_path_str(entry, "path")));
        if (d)
            put_capacity(d, a, published, all);
    }
    return all;
}

static bool is_enabled(const struct volume_space *s)
{
    return s->node->o.volumes_dir[0] && s->usage.disk_bytes;
}

void volume_space_annotate(const struct volume_space *s, struct arena *a, struct json *node)
{
    if (is_enabled(s))
        json_set_cstr(a, json_object_at(a, json_object_at(a, node, "metadata"), "annotations"),
                      STORAGE_CAPACITY_ANNOTATION,
                      node_json_text(a, capacities(s, a, own_node(s, a))));
}

static void publish(void *ctx)
{
    struct volume_space *s = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (node_is_offline(s->node))
        return;
    struct json *patch = json_new(&a, JSON_OBJECT);
    volume_space_annotate(s, &a, patch);
    node_writer_sync(&s->writer, &a, own_node(s, &a), patch, NULL);
}

/* ---- measuring ---- */

static int64_t min_host_bytes(const struct volume_space *s)
{
    return margin_bytes(s) / HOST_SHARE_OF_MARGIN;
}

/* hostPaths with less room than this count as full. */
static int64_t low_host_room_bytes(const struct volume_space *s)
{
    return min_host_bytes(s) / (s->host_paths_full[0] ? 2 : 4);
}

static int64_t promised_bytes(const struct disk *d)
{
    return d->space.granted_bytes - d->space.filled_bytes +
           (d->id[0] ? 0 : requested_bytes(d->owner->node));
}

static int64_t room_bytes(const struct disk *d)
{
    return d->space.available_bytes - (d->id[0] ? 0 : keep(d->owner, DISK_BYTES));
}

static int64_t headroom_bytes(const struct disk *d)
{
    const int64_t size = d->space.available_bytes + d->space.filled_bytes + d->deleted_bytes;
    return clamp(size / HEADROOM_SHARE, MIN_HEADROOM_BYTES, INT64_MAX);
}

/* Deleted volumes give way to what is granted, but on a large disk only as it is being filled: a
 * claim that is created again must not erase its predecessor while it is still empty. */
static int64_t lacking_for_grants(const struct disk *d)
{
    return clamp(promised_bytes(d), 0, headroom_bytes(d)) - room_bytes(d);
}

static void reclaim_for_grants(struct disk *d)
{
    const struct volume_space *s = d->owner;
    const struct disk_space *space = &d->space;
    int64_t lacking = lacking_for_grants(d);
    if (d->deleted_bytes && promised_bytes(d) > room_bytes(d))
        d->due_ms = clamp(d->due_ms, 0, loop_now_ms(s->node->loop) + SLOW_PAUSE_MS);
    if (space->host[DISK_BYTES] >= 0 && lacking <= 0)
        lacking = low_host_room_bytes(s) - space->host_room_bytes;
    if (d->deleted_bytes && lacking > 0)
        deleted_volumes_reclaim(s->node->deleted_volumes, d->directory, DISK_BYTES, lacking);
}

static void check_host_paths(struct volume_space *s)
{
    const struct disk_space *space = &s->system.space;
    const bool was_full = s->host_paths_full[0];
    const bool full =
        space->host[DISK_BYTES] >= 0 && space->host_room_bytes < low_host_room_bytes(s);
    if (full == was_full)
        return;
    s->host_paths_full[0] = 0;
    if (full) {
        str_shorten_format(
            s->host_paths_full, sizeof s->host_paths_full,
            "hostPaths hold %lldMi in %lld files and have reached their quota; the rest of the "
            "disk is in use, granted to local volumes (%lldMi) or kept free for the node (%lldMi). "
            "Find files to remove with `keelson disk usage %s`",
            (long long)space->host[DISK_BYTES] / MIB, (long long)space->host[DISK_INODES],
            (long long)space->granted_bytes / MIB, (long long)keep(s, DISK_BYTES) / MIB,
            s->node->o.node_name);
        events_node(s->node, "Warning", HEALTH_HOST_PATHS_FULL, "%s", s->host_paths_full);
    }
    registration_refresh(s->node->registration);
}

/* A clone is marked as made before it is copied. */
static bool should_have_data(const struct json *volume)
{
    return storage_annotation(volume, STORAGE_LOCAL_MADE).n &&
           !storage_annotation(volume, STORAGE_CLONE_OF).n &&
           str_is(json_path_str(volume, "status.phase"), "Bound");
}

static bool find_missing_claim(void *ctx, struct object *o)
{
    struct disk *d = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = object_read(o, &a);
    const char *name = strrchr(disks_volume_path(d->owner->node, &a, volume), '/');
    if (!name || str_hash_stable(str_of(name + 1)) != d->space.missing_hash)
        return true;
    str_shorten_format(d->missing_claim, sizeof d->missing_claim, "%s/%s",
                       json_path_cstr(volume, "spec.claimRef.namespace"),
                       json_path_cstr(volume, "spec.claimRef.name"));
    return false;
}

static void check_missing_data(struct disk *d)
{
    const bool was_missing = d->missing_claim[0];
    d->missing_claim[0] = 0;
    if (d->space.missing_count)
        cache_each(d->owner->volumes, find_missing_claim, d);
    if (was_missing != (d->missing_claim[0] != 0))
        registration_refresh(d->owner->node->registration);
}

/* False: they were being moved or purged, and another measurement follows. */
static bool agrees_with_deleted_volumes(const struct disk *d, const struct disk_space *space)
{
    struct deleted_volumes *deleted = d->owner->node->deleted_volumes;
    if (d->invalid || deleted_volumes_busy(deleted, d->directory))
        return false;
    deleted_volumes_observe(deleted, d->directory, space);
    return !deleted_volumes_busy(deleted, d->directory);
}

static void measure_soon(struct volume_space *s)
{
    const int64_t count = (int64_t)cache_count(s->volumes);
    if (count < GATHER_MIN_VOLUMES)
        loop_defer(s->node->loop, &s->task);
    else if (!loop_timer_armed(&s->gathering))
        loop_timer_set(s->node->loop, &s->gathering,
                       clamp(count * GATHER_MS_PER_VOLUME, 0, GATHER_MAX_MS));
}

static void measured(void *ctx, const struct runtime_result *r, const struct disk_space *space)
{
    struct disk *d = ctx;
    struct volume_space *s = d->owner;
    const int64_t now_ms = loop_now_ms(s->node->loop);
    d->busy = false;
    d->responded = true;
    if (d->outdated)
        measure_soon(s);
    if (!space || space->slow)
        d->due_ms = now_ms + clamp((now_ms - d->began_ms) * PAUSE_PER_SLOW_MS, SLOW_PAUSE_MS,
                                   space ? INT32_MAX : SLOW_PAUSE_MS);
    if (!space && !d->failed && r->rc != -E_UNAVAILABLE)
        log_warn("cannot measure the space for volumes: %s", r->message);
    d->failed = !space;
    if (!space || !agrees_with_deleted_volumes(d, space))
        return;
    d->space = *space;
    d->deleted_bytes = deleted_volumes_bytes(s->node->deleted_volumes, d->directory);
    d->measured = !d->grants_unknown;
    if (d->measured && !d->outdated)
        reclaim_for_grants(d);
    if (d == &s->system)
        check_host_paths(s);
    check_missing_data(d);
    publish(s);
}

struct grants {
    const struct node *node;
    const char *directory;
    struct buf fields;
};

static bool add_grant(void *ctx, struct object *o)
{
    struct grants *g = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = object_json(o, &a);
    const char *path = disks_volume_path(g->node, &a, volume), *name = strrchr(path, '/');
    g->fields.failed |= !volume;
    if (name && str_is(str_make(path, (size_t)(name - path)), g->directory) &&
        !deleted_volumes_takes(volume)) {
        field_put_cstr(&g->fields, DISK_GRANT_NAME, name + 1);
        field_put_u64(&g->fields, DISK_GRANT_BYTES, (uint64_t)storage_volume_size(volume));
        if (should_have_data(volume))
            field_put_u64(&g->fields, DISK_GRANT_HAS_DATA, 1);
    }
    return true;
}

static void measure(struct disk *d, const char *directory)
{
    struct volume_space *s = d->owner;
    const struct runtime *rt = s->node->runtime;
    const int64_t now_ms = loop_now_ms(s->node->loop);
    struct grants g = {.node = s->node, .directory = directory};
    if (d->busy || (!d->outdated && now_ms < d->due_ms))
        return;
    node_text_set(&d->directory, directory);
    if (!d->directory)
        return;
    buf_init(&g.fields, LIMIT_BODY_BYTES);
    cache_each(s->volumes, add_grant, &g);
    const bool has_all_copies = replicas_put_grants(s->node, directory, &g.fields);
    d->grants_unknown = !cache_synced(s->volumes) || !has_all_copies || g.fields.failed;
    d->busy = true;
    d->outdated = d->invalid = false;
    d->began_ms = d->due_ms = now_ms;
    const struct disk_space_request request = {.directory = directory,
                                               .grants = buf_str(&g.fields),
                                               .grants_unknown = d->grants_unknown,
                                               .keep = {keep(s, DISK_BYTES), keep(s, DISK_INODES)},
                                               .min_host_bytes = min_host_bytes(s)};
    rt->ops->disk_space(rt->self, &request, measured, d);
    buf_done(&g.fields);
}

static struct disk *data_disk(struct volume_space *s, struct str id)
{
    struct disk *d = map_get(&s->data_disks, id);
    if (d || !id.n)
        return d;
    d = mem_zalloc(sizeof *d);
    if (!d || !str_copy(d->id, sizeof d->id, id) || map_set(&s->data_disks, id, d, NULL) < 0) {
        mem_free(d);
        return NULL;
    }
    d->owner = s;
    return d;
}

static void disk_free(void *disk)
{
    mem_free(((struct disk *)disk)->directory);
    mem_free(disk);
}

/* One at a time: replicated volumes come and go. */
static void forget_unmounted(struct volume_space *s, const struct json *disks)
{
    struct storage_disk unused;
    struct map_iter it;
    void *value;
    for (map_iter_init(&s->data_disks, &it); map_iter_next(&s->data_disks, &it, NULL, &value);) {
        const struct disk *d = value;
        if (!d->busy && !storage_disk_by_id(disks, str_of(d->id), &unused)) {
            disk_free(map_remove(&s->data_disks, str_of(d->id)));
            return;
        }
    }
}

static void measure_all(void *ctx)
{
    struct volume_space *s = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!is_enabled(s) || !s->connected)
        return;
    measure(&s->system, s->node->o.volumes_dir);
    const struct json *disks = replicas_and_data_disks(s->node, &a, own_node(s, &a));
    if (!a.failed)
        forget_unmounted(s, disks);
    for (const struct json *entry = json_first(disks); entry; entry = entry->next) {
        struct disk *d = data_disk(s, data_disk_id_of_directory(json_path_str(entry, "path")));
        if (d)
            measure(d, json_path_cstr(entry, "path"));
    }
}

static void outdate(void *ctx)
{
    struct volume_space *s = ctx;
    struct map_iter it;
    void *value;
    s->system.outdated = true;
    for (map_iter_init(&s->data_disks, &it); map_iter_next(&s->data_disks, &it, NULL, &value);)
        ((struct disk *)value)->outdated = true;
    measure_soon(s);
}

void volume_space_invalidate(struct volume_space *s)
{
    struct map_iter it;
    void *value;
    s->system.invalid = true;
    for (map_iter_init(&s->data_disks, &it); map_iter_next(&s->data_disks, &it, NULL, &value);)
        ((struct disk *)value)->invalid = true;
    outdate(s);
}

bool volume_space_reclaim(struct volume_space *s, enum disk_unit unit, int64_t amount)
{
    return (s->system.busy && !s->system.responded) ||
           deleted_volumes_reclaim(s->node->deleted_volumes, s->node->o.volumes_dir, unit, amount);
}

int64_t volume_space_keep_limit(const struct volume_space *s, const char *path, int64_t size_bytes)
{
    const struct str id = data_disk_id_of_volume(str_of(path));
    const struct disk *d = id.n ? map_get(&s->data_disks, id) : &s->system;
    if (!d || !d->measured)
        return -1;
    const struct disk_space *space = &d->space;
    /* Whatever has been written since the measurement may be in this volume. */
    const int64_t written =
        id.n ? 0 : clamp(space->available_bytes - s->usage.disk_available_bytes, 0, INT64_MAX);
    const int64_t beyond_sizes = space->volumes[DISK_BYTES] - space->filled_bytes;
    const int64_t held = clamp(space->filled_bytes + written, 0, size_bytes) + beyond_sizes;
    const int64_t needed = held + written - d->deleted_bytes;
    const bool spares_host_paths =
        space->host[DISK_BYTES] < 0 || space->host_room_bytes - needed >= low_host_room_bytes(s) ||
        min_host_bytes(s) - space->host[DISK_BYTES] >= low_host_room_bytes(s);
    if (!spares_host_paths || lacking_for_grants(d) + needed > 0)
        return -1;
    if (promised_bytes(d) + needed <= room_bytes(d))
        return INT64_MAX;
    return room_bytes(d) - headroom_bytes(d) + d->deleted_bytes - written;
}

void volume_space_refresh(struct volume_space *s)
{
    s->connected = true;
    outdate(s);
    measure_all(s);
}

void volume_space_sync(struct volume_space *s, const struct machine_usage *u)
{
    s->usage = *u;
    measure_all(s);
    if (is_enabled(s) && s->system.space.slow)
        publish(s);
}

static void volume_changed(void *ctx, struct object *old, struct object *new)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!old || !new || (old->deleting && !new->deleting) ||
        storage_volume_size(object_json(old, &a)) != storage_volume_size(object_json(new, &a)))
        outdate(ctx);
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (new && (!old || !str_eq(storage_annotation(object_json(old, &a), DATA_DISKS_ANNOTATION),
                                storage_annotation(object_json(new, &a), DATA_DISKS_ANNOTATION))))
        outdate(ctx);
}

/* ---- life ---- */

int64_t volume_space_keep(const struct volume_space *s, enum disk_unit unit)
{
    return keep(s, unit);
}

const struct disk_space *volume_space_system(const struct volume_space *s)
{
    return &s->system.space;
}

const char *volume_space_host_paths_full(const struct volume_space *s)
{
    return s->host_paths_full[0] ? s->host_paths_full : NULL;
}

const char *volume_space_missing_data(const struct volume_space *s, struct arena *a)
{
    const char *claim = s->system.missing_claim;
    int64_t count = s->system.space.missing_count;
    for (const struct json *entry = json_first(replicas_and_data_disks(s->node, a, own_node(s, a)));
         entry; entry = entry->next) {
        const struct disk *d =
            map_get(&s->data_disks, data_disk_id_of_directory(json_path_str(entry, "path")));
        count += d ? d->space.missing_count : 0;
        if (d && !claim[0])
            claim = d->missing_claim;
    }
    if (!claim[0])
        return NULL;
    const char *more = count > 1 ? arena_printf(a, " and %lld more", (long long)count - 1) : "";
    return arena_printf(a,
                        "the data of the claim %s%s is missing: restore a backup with keelson "
                        "volume restore, import an archive, or delete the claim to start empty",
                        claim, more ? more : "");
}

int volume_space_new(struct node *n, struct cache *volumes, struct volume_space **ret_space)
{
    static const struct cache_handlers of_volumes = {volume_changed, outdate};
    static const struct cache_handlers of_node = {.changed = node_changed};
    struct volume_space *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->node = n;
    s->volumes = volumes;
    s->system = (struct disk){.owner = s, .space.host = {-1, -1}};
    loop_task_init(&s->task, measure_all, s);
    loop_timer_init(&s->gathering, measure_all, s);
    node_writer_init(&s->writer, &(struct node_writer_options){.client = n->client,
                                                               .node_name = n->o.node_name,
                                                               .subject = "capacity for volumes",
                                                               .ready = publish,
                                                               .ctx = s});
    int rc = cache_listen(volumes, &of_volumes, s, &s->volumes_listener);
    if (rc == 0)
        rc = cache_listen(n->self, &of_node, s, &s->self_listener);
    if (rc < 0) {
        volume_space_free(s);
        return rc;
    }
    *ret_space = s;
    return 0;
}

void volume_space_free(struct volume_space *s)
{
    if (!s)
        return;
    node_writer_done(&s->writer);
    cache_unlisten(s->volumes_listener);
    cache_unlisten(s->self_listener);
    loop_task_cancel(&s->task);
    loop_timer_cancel(s->node->loop, &s->gathering);
    map_done(&s->data_disks, disk_free);
    mem_free(s->system.directory);
    mem_free(s);
}
