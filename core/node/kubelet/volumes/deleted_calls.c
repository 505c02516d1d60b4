/* The calls to the runtime for one disk's deleted volumes, and their results. See deleted.h. */
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "lib/port/fd.h"
#include "lib/port/replaced_volume.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/deleted_int.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_space.h"

#define AGE_MEMBER "keptSeconds" /* in the record on the disk */

enum { SAVE_MS = 3600 * 1000, RETRY_MS = 60 * 1000 };
enum { LISTING_MAX_BYTES = 8 * 1024 * 1024 };

static int64_t now_ms(const struct deleted_disk *disk)
{
    return loop_now_ms(disk->owner->node->loop);
}

void deleted_volume_free(struct deleted_volume *v)
{
    if (!v)
        return;
    list_remove(&v->link);
    mem_free(v->record);
    mem_free(v->undo_part);
    mem_free(v->summary);
    mem_free(v);
}

static struct deleted_volume *find(const struct deleted_disk *disk, const char *path)
{
    struct deleted_volume *v;
    LIST_EACH (v, &disk->volumes, link)
        if (cstr_eq(v->path, path))
            return v;
    return NULL;
}

static struct json *parse_record(struct arena *a, struct str text)
{
    struct json *record;
    return json_parse(a, text, NULL, &record, NULL) == 0 && json_is(record, JSON_OBJECT)
               ? record
               : json_new(a, JSON_OBJECT);
}

/* ---- listings ---- */

static void insert_by_age(struct deleted_disk *disk, struct deleted_volume *v)
{
    struct deleted_volume *other;
    struct list *after = &disk->volumes;
    LIST_EACH (other, &disk->volumes, link)
        if (other->since_ms < v->since_ms ||
            (other->since_ms == v->since_ms && other->deleted_ms <= v->deleted_ms))
            after = &other->link;
    list_add_after(after, &v->link);
}

static struct deleted_volume *add(struct deleted_disk *disk, struct arena *a, const char *path,
                                  struct str record_text, int64_t listed_ms)
{
    struct json *record = parse_record(a, record_text);
    const int64_t age_s = json_path_i64(record, AGE_MEMBER, 0);
    json_remove(record, AGE_MEMBER);
    const size_t size = strlen(path) + 1;
    struct deleted_volume *v = mem_zalloc(sizeof *v + size);
    if (!v || !(v->record = mem_strdup(node_json_text(a, record)))) {
        mem_free(v);
        return NULL;
    }
    if (json_remove(record, "metadata"))
        json_set_bool(a, record, "hasMetadata", true);
    if (!(v->summary = mem_strdup(node_json_text(a, record)))) {
        mem_free(v->record);
        mem_free(v);
        return NULL;
    }
    memcpy(v->path, path, size);
    v->replaced = strstr(strrchr(path, '/'), REPLACED_VOLUME_INFIX);
    v->saved_ms = listed_ms;
    v->since_ms = listed_ms - 1000 * (age_s < 0                        ? 0
                                      : age_s > DELETED_VOLUMES_KEPT_S ? DELETED_VOLUMES_KEPT_S
                                                                       : age_s);
    v->deleted_ms = time_text_ms(json_path_str(record, "deleted"), 0);
    insert_by_age(disk, v);
    return v;
}

/* A volume that is known keeps its age. The record of a request may not have reached the disk. */
static int take_listing(struct deleted_disk *disk, int fd, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct str fields, value, record = STR("");
    int64_t used[DISK_UNITS] = {0};
    const int64_t listed_ms = now_ms(disk);
    const char *undo_part = NULL;
    uint8_t tag;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const int rc = fd_read_all(fd, LISTING_MAX_BYTES, &a, &fields, err);
    for (size_t at = 0; rc == 0 && field_next(fields, &at, &tag, &value) > 0;) {
        if (tag == DELETED_VOLUME_FIELD_BYTES || tag == DELETED_VOLUME_FIELD_INODES)
            used[tag == DELETED_VOLUME_FIELD_BYTES ? DISK_BYTES : DISK_INODES] =
                (int64_t)field_u64(value);
        if (tag == DELETED_VOLUME_FIELD_RECORD)
            record = disk->action == DELETED_VOLUME_KEEP ? str_of(disk->request->record) : value;
        if (tag == DELETED_VOLUME_FIELD_UNDO_PART)
            undo_part = arena_strndup(&a, value.p, value.n);
        if (tag != DELETED_VOLUME_FIELD_NAME)
            continue;
        const char *path = arena_printf(&a, "%s/" STR_FMT, disk->directory, STR_ARG(value));
        struct deleted_volume *v = path ? find(disk, path) : NULL;
        if (!path || (!v && !(v = add(disk, &a, path, record, listed_ms))))
            return err_set(err, E_NOMEM, "out of memory");
        memcpy(v->used, used, sizeof used);
        v->listed = true;
        node_text_set(&v->undo_part, undo_part);
        undo_part = NULL;
    }
    return rc;
}

static int replace_all(struct deleted_disk *disk, int fd, struct err *err)
{
    struct deleted_volume *v, *next;
    LIST_EACH (v, &disk->volumes, link)
        v->listed = false;
    const int rc = take_listing(disk, fd, err);
    if (rc < 0)
        return rc;
    LIST_EACH_SAFE (v, next, &disk->volumes, link)
        if (!v->listed)
            deleted_volume_free(v);
    disk->known = true;
    return 0;
}

/* ---- results ---- */

static void report_purge(const struct deleted_disk *disk, const struct deleted_volume *v)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *record = parse_record(&a, str_of(v->record));
    const char *text =
        v->replaced
            ? arena_printf(&a,
                           "%s, which a restore has replaced in the claim %s, has been purged: %s",
                           strrchr(v->path, '/') + 1, json_path_cstr(record, REPLACED_CLAIM_MEMBER),
                           v->purge_reason)
            : arena_printf(&a, "the deleted volume %s of the claim %s/%s has been purged: %s",
                           strrchr(v->path, '/') + 1, json_path_cstr(record, "namespace"),
                           json_path_cstr(record, "claim"), v->purge_reason);
    if (!text)
        return;
    log_info("%s", text);
    if (!deleted_volume_is_expired(disk->owner, v))
        events_node(disk->owner->node, "Warning", "DeletedVolumePurged", "%s", text);
}

/* An undo gives the same directory other data, and another day. The next listing says what can be
 * undone now, and how old that is. */
static void forget_undoable(struct deleted_disk *disk)
{
    struct deleted_volume *v, *next;
    LIST_EACH_SAFE (v, next, &disk->volumes, link) {
        if (!v->undo_part || !replaced_belongs_to(v, disk->request->path))
            continue;
        node_text_set(&v->undo_part, NULL);
        if (disk->action == DELETED_VOLUME_UNDO)
            deleted_volume_free(v);
    }
}

static int take_result(struct deleted_disk *disk, int fd, struct err *err)
{
    if (disk->action == DELETED_VOLUME_LIST)
        return replace_all(disk, fd, err);
    if (disk->action == DELETED_VOLUME_SET_RECORD || disk->action == DELETED_VOLUME_DISCARD)
        return 0;
    if (disk->action == DELETED_VOLUME_REPLACE || disk->action == DELETED_VOLUME_UNDO)
        return take_listing(disk, fd, err);
    if (disk->action == DELETED_VOLUME_PURGE && disk->volume)
        report_purge(disk, disk->volume);
    deleted_volume_free(disk->request ? find(disk, disk->request->path) : disk->volume);
    return disk->action == DELETED_VOLUME_KEEP ? take_listing(disk, fd, err) : 0;
}

static void called(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct deleted_disk *disk = ctx;
    struct deleted_volumes *d = disk->owner;
    struct deleted_request *request = disk->request;
    struct err err = {0};
    /* Also one that fails may have exchanged the directories. */
    const bool exchanges =
        disk->action == DELETED_VOLUME_REPLACE || disk->action == DELETED_VOLUME_UNDO;
    if (exchanges)
        forget_undoable(disk);
    const int rc =
        r->rc < 0 ? err_set(&err, -r->rc, "%s", r->message) : take_result(disk, s->out, &err);
    fd_close(s ? s->out : -1);
    if (rc == -E_EXISTS && disk->action == DELETED_VOLUME_RESTORE) {
        disk->volume->superseded = true;
    } else if (rc < 0 && !request) {
        log_warn("the deleted volumes in %s: %s", disk->directory, err.text);
        failing_keys_add(&d->failing, disk->directory, "", err.text);
        disk->retry_ms = now_ms(disk) + RETRY_MS;
        disk->must_list = true;
    }
    disk->cleanup_tried |= disk->action == DELETED_VOLUME_LIST && rc == 0 && disk->purging_count;
    if (disk->action != DELETED_VOLUME_SET_RECORD)
        volume_space_invalidate(d->node->volume_space);
    disk->calling = false;
    disk->request = NULL;
    disk->volume = NULL;
    disk->must_list |= request && request->fields.n && rc < 0;
    if (request && (rc < 0 || request->fields.n)) {
        deleted_request_end(request, rc, err.text);
    } else if (request) {
        list_remove(&request->link);
        list_push_back(&d->unpublished, &request->link);
    }
    deleted_volumes_publish(d);
    deleted_disk_proceed(disk);
}

/* ---- the next call ---- */

bool deleted_volume_is_wanted(const struct deleted_volumes *d, const struct deleted_volume *v)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct object *o = cache_get(d->volumes, "", strrchr(v->path, '/') + 1);
    return o && !o->deleting && !v->superseded &&
           cstr_eq(disks_volume_path(d->node, &a, object_json(o, &a)), v->path);
}

static bool needs(const struct deleted_disk *disk, const struct deleted_volume *v,
                  enum deleted_volume_action action)
{
    return action == DELETED_VOLUME_RESTORE ? deleted_volume_is_wanted(disk->owner, v)
           : action == DELETED_VOLUME_PURGE ? v->purge_reason != NULL
                                            : now_ms(disk) - v->saved_ms >= SAVE_MS;
}

static void call(struct deleted_disk *disk, enum deleted_volume_action action, const char *path,
                 const char *record)
{
    const struct str fields = disk->request ? disk->request->fields : STR("");
    const struct runtime *rt = disk->owner->node->runtime;
    disk->calling = true;
    disk->action = action;
    rt->ops->deleted_volume(rt->self, action, path, fields.n ? fields : str_of(record), called,
                            disk);
}

static void call_for(struct deleted_disk *disk, struct deleted_volume *v,
                     enum deleted_volume_action action)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *record = parse_record(&a, str_of(v->record));
    json_set_i64(&a, record, AGE_MEMBER, (now_ms(disk) - v->since_ms) / 1000);
    if (action == DELETED_VOLUME_SET_RECORD)
        v->saved_ms = now_ms(disk);
    disk->volume = v;
    call(disk, action, v->path, node_json_text(&a, record));
}

void deleted_disk_proceed(struct deleted_disk *disk)
{
    static const enum deleted_volume_action by_priority[] = {
        DELETED_VOLUME_RESTORE, DELETED_VOLUME_PURGE, DELETED_VOLUME_SET_RECORD};
    struct deleted_volume *v;
    if (disk->calling)
        return;
    if ((disk->request = LIST_FIRST(&disk->requests, struct deleted_request, link))) {
        call(disk, disk->request->action, disk->request->path, disk->request->record);
        return;
    }
    if (now_ms(disk) < disk->retry_ms)
        return;
    if (disk->must_list) {
        disk->must_list = false;
        call(disk, DELETED_VOLUME_LIST, disk->directory, "");
        return;
    }
    for (size_t i = 0; i < sizeof by_priority / sizeof by_priority[0]; i++)
        LIST_EACH (v, &disk->volumes, link)
            if (needs(disk, v, by_priority[i])) {
                call_for(disk, v, by_priority[i]);
                return;
            }
    if (!disk->purging_count)
        failing_keys_remove(&disk->owner->failing, disk->directory);
}
