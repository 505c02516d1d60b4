/* See replaced.h. */
#include "node/kubelet/volumes/replaced.h"

#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/base/field.h"
#include "lib/base/limits.h"
#include "lib/codec/time.h"
#include "lib/port/data_disk.h"
#include "lib/port/replaced_volume.h"
#include "node/kubelet/volumes/deleted_int.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volume_space.h"

struct call {
    struct list link; /* in deleted_volumes.replaced_calls */
    struct node *node;
    struct buf fields;
    struct loop_task report;
    struct err result;
    replaced_done_fn *done; /* NULL: it was canceled */
    void *ctx;
};

/* ---- calls ---- */

static void call_free(struct call *c)
{
    list_remove(&c->link);
    loop_task_cancel(&c->report);
    buf_done(&c->fields);
    mem_free(c);
}

static void report(void *ctx)
{
    struct call *c = ctx;
    if (c->done)
        c->done(c->ctx, -c->result.code, c->result.text);
    call_free(c);
}

static void ended(void *ctx, const struct runtime_result *r)
{
    struct call *c = ctx;
    if (r->rc < 0)
        err_set(&c->result, -r->rc, "%s", r->message);
    loop_defer(c->node->loop, &c->report);
}

static const char *new_record(struct node *n, struct arena *a, const struct json *volume,
                              const char *request)
{
    char now[TIME_TEXT];
    struct json *record = json_new(a, JSON_OBJECT);
    time_format(node_now_s(n) * 1000 * 1000, now);
    json_set_cstr(a, record, "deleted", now);
    json_set_cstr(a, record, "request", request);
    json_set_cstr(a, record, REPLACED_CLAIM_MEMBER,
                  arena_printf(a, "%s/%s", json_path_cstr(volume, "spec.claimRef.namespace"),
                               json_path_cstr(volume, "spec.claimRef.name")));
    return node_json_text(a, record);
}

static void begin(struct node *n, enum deleted_volume_action action, const struct json *volume,
                  const char *part, const char *request, replaced_done_fn *done, void *ctx)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct call *c = mem_alloc(sizeof *c);
    if (!c) {
        done(ctx, -E_NOMEM, "out of memory");
        return;
    }
    *c = (struct call){.node = n, .done = done, .ctx = ctx};
    list_push_back(&n->deleted_volumes->replaced_calls, &c->link);
    loop_task_init(&c->report, report, c);
    buf_init(&c->fields, LIMIT_BODY_BYTES);
    field_put_cstr(&c->fields, REPLACED_VOLUME_REQUEST, request);
    field_put_cstr(&c->fields, REPLACED_VOLUME_PART, part);
    field_put_u64(&c->fields, REPLACED_VOLUME_SIZE, (uint64_t)storage_volume_size(volume));
    field_put_cstr(&c->fields, REPLACED_VOLUME_RECORD, new_record(n, &a, volume, request));
    const struct str path = str_of(disks_volume_path(n, &a, volume));
    const struct deleted_request what = {
        .action = action, .done = ended, .ctx = c, .fields = buf_str(&c->fields)};
    if (a.failed || c->fields.failed)
        ended(c, &(struct runtime_result){-E_NOMEM, "out of memory"});
    else if (!deleted_disk_of(n->deleted_volumes, path) && !data_disk_id_of_volume(path).n)
        ended(c, &(struct runtime_result){-E_INVALID, "this node has not provisioned the volume"});
    else
        deleted_request_begin(n->deleted_volumes, &what, path);
}

void replaced_commit(struct node *n, const struct json *volume, const char *part,
                     const char *request, replaced_done_fn *done, void *ctx)
{
    begin(n, DELETED_VOLUME_REPLACE, volume, part, request, done, ctx);
}

void replaced_discard(struct node *n, const struct json *volume, const char *part,
                      replaced_done_fn *done, void *ctx)
{
    begin(n, DELETED_VOLUME_DISCARD, volume, part, "", done, ctx);
}

void replaced_undo(struct node *n, const struct json *volume, const char *request,
                   replaced_done_fn *done, void *ctx)
{
    begin(n, DELETED_VOLUME_UNDO, volume, "", request, done, ctx);
}

void replaced_cancel(struct node *n, void *ctx)
{
    struct call *c;
    LIST_EACH (c, &n->deleted_volumes->replaced_calls, link)
        if (c->ctx == ctx)
            c->done = NULL;
}

void replaced_calls_free(struct deleted_volumes *d)
{
    struct call *c, *next;
    LIST_EACH_SAFE (c, next, &d->replaced_calls, link)
        call_free(c);
}

/* ---- what is kept ---- */

bool replaced_belongs_to(const struct deleted_volume *v, const char *path)
{
    return str_starts(str_of(v->path), str_of(path)) &&
           str_starts(str_of(v->path + strlen(path)), STR(REPLACED_VOLUME_INFIX));
}

static const struct deleted_volume *find_undoable(struct node *n, struct arena *a,
                                                  const struct json *volume)
{
    const char *path = disks_volume_path(n, a, volume);
    const struct deleted_disk *disk = deleted_disk_of(n->deleted_volumes, str_of(path));
    struct deleted_volume *v;
    if (disk)
        LIST_EACH (v, &disk->volumes, link)
            if (v->undo_part && !v->purge_reason && replaced_belongs_to(v, path))
                return v;
    return NULL;
}

struct json *replaced_describe(struct node *n, struct arena *a, const struct json *volume)
{
    const struct deleted_volume *v = find_undoable(n, a, volume);
    char time[TIME_TEXT];
    if (!v)
        return NULL;
    /* For when a full disk has left it without a record. */
    const int64_t estimate_ms = node_now_s(n) * 1000 - (loop_now_ms(n->loop) - v->since_ms);
    struct json *description = json_new(a, JSON_OBJECT);
    time_format((v->deleted_ms ? v->deleted_ms : estimate_ms) * 1000, time);
    json_set_cstr(a, description, "time", time);
    if (v->undo_part[0])
        json_set_cstr(a, description, "path", v->undo_part);
    return description;
}

bool replaced_is_kept_by(struct node *n, const struct json *volume, const char *request)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct deleted_volume *v = find_undoable(n, &a, volume);
    struct json *record;
    return v && request[0] && json_parse(&a, str_of(v->record), NULL, &record, NULL) == 0 &&
           str_is(json_path_str(record, "request"), request);
}

int64_t replaced_keep_limit(struct node *n, const struct json *volume)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!storage_annotation(volume, STORAGE_LOCAL_MADE).n || storage_is_replicated(volume))
        return INT64_MAX;
    return volume_space_keep_limit(n->volume_space, disks_volume_path(n, &a, volume),
                                   storage_volume_size(volume));
}

bool replaced_make_room(struct node *n, const struct json *volume, const char *request)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *path = disks_volume_path(n, &a, volume);
    struct deleted_disk *disk = deleted_disk_of(n->deleted_volumes, str_of(path));
    struct deleted_volume *v;
    if (!disk || replaced_is_kept_by(n, volume, request))
        return false;
    LIST_EACH (v, &disk->volumes, link)
        if (replaced_belongs_to(v, path) && !v->purge_reason) {
            v->purge_reason = "another restore needed its space";
            deleted_disk_proceed(disk);
            return true;
        }
    return false;
}
