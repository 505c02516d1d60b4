/* See restoring.h. */
#include "controlplane/backup/restoring.h"

#include "controlplane/backup/backup_dir.h"
#include "controlplane/backup/restore_order.h"
#include "controlplane/store/backup/in_place.h"
#include "controlplane/store/disk/hard.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/disk_dir.h"
#include "lib/port/file.h"

#define SET_ASIDE_FILE "restore-required"

enum { RESPONSE_MS = 300, FROZEN_IDLE_MS = 10 * 1000, IDLE_MS = 10 * 60 * 1000, NAME_BYTES = 96 };

static void stop(void *ctx)
{
    struct restoring *r = ctx;
    role_exit_restart(r->env, "a restore in place has ended");
}

/* Ends the order from the rescue port. */
static void finish(struct restoring *r, int rc, const char *message)
{
    if (rc < 0)
        log_err("restore in place: %s", message);
    else
        log_warn("a backup has replaced the cluster's state");
    if (rc == 0 && file_exists(r->dir_fd, SET_ASIDE_FILE) &&
        file_remove(r->dir_fd, SET_ASIDE_FILE) < 0)
        err_set(&r->failure, E_IO, "cannot remove " SET_ASIDE_FILE);
    else if (restore_order_end(r->dir_fd, &r->arena, r->order,
                               rc < 0 ? RESTORE_ORDER_FAILED : RESTORE_ORDER_RESTORED, message,
                               &r->failure) < 0)
        err_wrap(&r->failure, r->failure.code, "recording the restore");
    loop_timer_set(r->env->loop, &r->stop, 0);
}

/* ---- through the API ---- */

static void replaced(void *ctx)
{
    struct restoring *r = ctx;
    log_warn("a backup has replaced the cluster's state");
    loop_timer_set(r->env->loop, &r->stop, RESPONSE_MS);
}

static void discarded(void *ctx, const struct store_result *result)
{
    (void)ctx;
    if (result->rc == 0)
        log_info("cleaned up after a restore in place that was not continued");
    else if (result->rc != -E_CONFLICT && result->rc != -E_CLOSED)
        log_warn("cannot discard an abandoned restore: %s", err_text(result->rc));
}

static bool is_frozen(const struct restoring *r)
{
    return store_get(r->store, STR(IN_PLACE_FREEZE_KEY));
}

static void area_changed(void *ctx, const struct store_event *e)
{
    struct restoring *r = ctx;
    (void)e;
    loop_timer_set(r->env->loop, &r->idle, is_frozen(r) ? FROZEN_IDLE_MS : IDLE_MS);
}

/* After an interrupted commit it first lets writes continue, and keeps what is staged. */
static void idle(void *ctx)
{
    struct restoring *r = ctx;
    const struct store_value *v = store_get(r->store, STR(IN_PLACE_ATTEMPT_KEY));
    if (!v)
        return;
    const struct store_compare unchanged = {.kind = STORE_COMPARE_MOD_REVISION,
                                            .key = STR(IN_PLACE_ATTEMPT_KEY),
                                            .revision = v->mod_revision};
    const struct store_op unfreeze = {.is_delete = true, .key = STR(IN_PLACE_FREEZE_KEY)};
    const struct store_op op = is_frozen(r) ? unfreeze : in_place_discard();
    const int rc = store_txn(r->store, &unchanged, 1, &op, 1, discarded, NULL);
    if (rc < 0)
        discarded(NULL, &(struct store_result){.rc = rc});
    area_changed(r, NULL);
}

int restoring_serve(struct restoring *r, struct store *store)
{
    struct store_watch *watch; /* the store's, until it closes */
    r->store = store;
    replace_on_reopen(store, replaced, r);
    if (store_get(store, STR(IN_PLACE_ATTEMPT_KEY)))
        area_changed(r, NULL);
    return store_watch_new(store, STR(REPLACE_AREA), store_revision(store), area_changed, r,
                           &watch);
}

/* ---- a corrupt store ---- */

static int find_store_file(void *ctx, const char *name)
{
    const struct str text = str_of(name);
    const bool found =
        str_starts(text, STR("log-")) || str_starts(text, STR("snap-")) || str_is(text, "keys");
    return found && str_copy(ctx, NAME_BYTES, text) ? -E_EXISTS : 0;
}

/* The file "hard" is replaced and not moved: without it, the appliance takes its state for lost. */
static int set_aside(int dir_fd, struct disk *d, struct err *err)
{
    char name[NAME_BYTES], damaged[NAME_BYTES + 16];
    uint64_t log_id;
    int rc;
    while ((rc = d->ops->list(d->ctx, find_store_file, name)) == -E_EXISTS) {
        STR_MUST_FORMAT(damaged, sizeof damaged, "damaged-%s", name);
        if ((rc = file_rename(dir_fd, name, damaged)) < 0)
            break;
    }
    if (rc < 0 || (rc = d->ops->sync_dir(d->ctx)) < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    crypto_random(&log_id, sizeof log_id);
    return hard_create(d, log_id | 1, false, err);
}

/* One of several members would become a second cluster. */
static int check_only_member(const struct restoring *r, struct disk *d, struct err *err)
{
    struct hard_file hard;
    const int rc = hard_open(d, &hard, err);
    if (rc < 0 && json_path_bool(r->order, "onlyMember", false))
        return 0;
    if (rc < 0)
        return err_wrap(err, rc,
                        "cannot tell whether the cluster has other members; if it has none, add "
                        "--only-member");
    const bool has_others = hard.removed || (hard.others && !hard.alone);
    hard_close(d, &hard);
    if (has_others)
        return err_set(err, E_CONFLICT,
                       "this node is not its cluster's only member: wipe it and add it again, or "
                       "restore into a new cluster if the others are lost");
    return 0;
}

void restoring_set_aside(struct restoring *r)
{
    struct err err = {0};
    struct disk disk;
    if (!r->order)
        return;
    int rc = disk_dir_open(r->dir_fd, &disk);
    if (rc < 0) {
        finish(r, rc, err_text(rc));
        return;
    }
    if ((rc = check_only_member(r, &disk, &err)) < 0)
        finish(r, rc, err.text);
    else if (file_write_atomic(r->dir_fd, SET_ASIDE_FILE, STR(""), 0600, &err) < 0 ||
             set_aside(r->dir_fd, &disk, &err) < 0)
        log_err("cannot set the corrupt store aside: %s", err.text);
    else
        log_warn("renamed the corrupt store's files to damaged-*, to restore a backup");
    disk.ops->done(disk.ctx);
}

/* ---- an order from the rescue port ---- */

static void written(void *ctx)
{
    finish(ctx, 0, "");
}

static int apply(struct restoring *r, const struct in_place_ops *ops, struct err *err)
{
    const int rc = replace_apply_offline(r->store, ops->at, ops->count);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static int stage(struct restoring *r, struct in_place_ops *ops, struct err *err)
{
    in_place_begin(r->store, &r->arena, json_path_str(r->order, "name"),
                   json_path_str(r->order, "run"), ops);
    int rc = r->arena.failed ? err_set(err, E_NOMEM, "out of memory") : apply(r, ops, err);
    for (int64_t i = 0; rc == 0 && i < json_path_i64(r->order, "batches", 0); i++) {
        CLEANUP_ARENA struct arena a;
        struct str batch;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        if ((rc = restore_order_batch(r->dir_fd, &a, i, &batch, err)) == 0 &&
            (rc = in_place_stage(r->store, &a, batch, ops, err)) == 0)
            rc = apply(r, ops, err);
    }
    return rc;
}

static int merge(struct restoring *r, struct in_place_ops *ops, struct err *err)
{
    struct in_place_merge m = {.now_s = r->now_s, .report_arena = &r->arena};
    m.volumes = json_set(&r->arena, r->order, "volumes", json_new(&r->arena, JSON_ARRAY));
    m.objects = json_set(&r->arena, r->order, "objects", json_new(&r->arena, JSON_ARRAY));
    int rc = store_snapshot_take(r->store, &m.snapshot);
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    for (bool more = true; rc == 0 && more;) {
        CLEANUP_ARENA struct arena a;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        rc = in_place_merge(&m, &a, ops, err);
        more = rc > 0;
        if (more)
            rc = apply(r, ops, err);
    }
    in_place_merge_done(&m);
    return rc;
}

/* Without an object, a Backup's files would be deleted. The name needs no escaping in JSON. */
static int stage_backup(struct restoring *r, struct str name, int64_t created_s, size_t keep,
                        bool suspend, struct err *err)
{
    char time[TIME_TEXT];
    uint32_t id[4];
    time_format(created_s * 1000000, time);
    crypto_random(id, sizeof id);
    const char *key =
        arena_printf(&r->arena, REPLACE_STAGED IN_PLACE_BACKUPS STR_FMT, STR_ARG(name));
    const char *value = json_format_arena(
        &r->arena,
        "{\"metadata\":{\"name\":\"" STR_FMT "\",\"uid\":\"%08x-%04x-4%03x-8%03x-%04x%08x\","
        "\"generation\":1,\"creationTimestamp\":\"%s\"},"
        "\"spec\":{\"encryptAtRest\":true,\"keep\":%zu%s}}",
        STR_ARG(name), id[0], id[1] >> 16, id[1] & 0xfff, id[2] & 0xfff, id[2] >> 16, id[3], time,
        keep, suspend ? ",\"suspend\":true" : "");
    if (!key || !value)
        return err_set(err, E_NOMEM, "out of memory");
    const struct store_op op = {.key = str_of(key), .value = str_of(value)};
    const int rc = store_get(r->store, op.key) ? 0 : replace_apply_offline(r->store, &op, 1);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

struct adoption {
    struct restoring *restoring;
    struct str last; /* the name is given for each file */
    struct err *err;
    int rc;
};

/* The corrupt store may have had Backups that are newer than the restored one. */
static void adopt_files(void *ctx, struct str name)
{
    struct adoption *x = ctx;
    const struct backup_dir *dir = backups_dir(x->restoring->backups);
    int64_t oldest_s = 0;
    size_t count = 0;
    if (str_eq(name, x->last))
        return;
    x->last = name;
    for (const struct backup_file *f; (f = backup_dir_file(dir, name, 0, false, count)); count++)
        oldest_s = f->time_s;
    if (x->rc == 0 && count)
        x->rc = stage_backup(x->restoring, name, oldest_s, count, true, x->err);
}

static int replace(struct restoring *r, struct in_place_ops *ops, struct err *err)
{
    int rc = stage(r, ops, err);
    if (rc < 0 || (rc = merge(r, ops, err)) < 0)
        return rc;
    int64_t revision = json_path_i64(r->order, "revision", 0);
    if (json_path_bool(r->order, "undo", false)) {
        rc = stage_backup(r, json_path_str(r->order, "name"), r->now_s, 1, false, err);
    } else {
        struct adoption adoption = {.restoring = r, .err = err};
        backup_dir_owners(backups_dir(r->backups), adopt_files, &adoption);
        rc = adoption.rc;
        /* The lost store's revision is unknown, but below the microseconds since 1970. */
        if (revision < r->now_s * 1000000)
            revision = r->now_s * 1000000;
    }
    ops->count = 1;
    ops->at[0] = in_place_commit(&r->arena, revision);
    if (r->arena.failed)
        return err_set(err, E_NOMEM, "out of memory");
    replace_on_reopen(r->store, written, r);
    return rc < 0 ? rc : apply(r, ops, err);
}

static void state_kept(void *ctx, int rc, const struct err *why)
{
    struct restoring *r = ctx;
    struct err err = *why;
    CLEANUP_FREE struct in_place_ops *ops = mem_alloc(sizeof *ops);
    if (rc < 0)
        err_wrap(&err, rc, "cannot keep the current state");
    else
        rc = ops ? replace(r, ops, &err) : err_set(&err, E_NOMEM, "out of memory");
    if (rc < 0)
        finish(r, rc, err.text);
}

static int check(struct restoring *r, struct err *err)
{
    struct store_stats stats;
    store_stats(r->store, &stats);
    if (stats.etcd.used)
        return err_set(err, E_INVALID, "this cluster uses store.etcd: restore with etcd's tools");
    if (!store_current(r->store))
        return err_set(err, E_CONFLICT,
                       "this node is not its cluster's only member: restore through the API, "
                       "after recovering from quorum loss if necessary");
    return in_place_check(r->store, &r->arena, json_path_str(r->order, "cluster"), err);
}

void restoring_run(struct restoring *r, struct store *store, struct backups *backups)
{
    const struct str name = json_path_str(r->order, "name");
    const struct store_value *last = store_get(store, STR(IN_PLACE_DONE_KEY));
    const bool has_state = store_get(store, STR("/core/namespaces/kube-system"));
    struct err err = {0};
    if (r->started)
        return;
    r->started = true;
    r->backups = backups;
    r->store = store;
    r->now_s = loop_realtime_ns(r->env->loop) / 1000000000;
    if (last && str_eq(store_value_bytes(last), name)) {
        finish(r, 0, "");
        return;
    }
    json_set_bool(&r->arena, r->order, "undo", has_state);
    int rc = has_state && json_path_bool(r->order, "onlyCorrupt", false)
                 ? err_set(&err, E_CONFLICT,
                           "the store is not corrupt, so nothing was changed: restore through the "
                           "web console")
                 : check(r, &err);
    if (rc == 0 && !has_state)
        state_kept(r, 0, &err);
    else if (rc == 0 &&
             (rc = backups_write_state(backups, store, json_path_str(r->order, "cluster"), name,
                                       r->now_s, state_kept, r)) < 0)
        err_set(&err, -rc, "cannot keep the current state: %s", err_text(rc));
    if (rc < 0)
        finish(r, rc, err.text);
}

void restoring_init(struct restoring *r, struct role_env *env)
{
    *r = (struct restoring){.env = env, .dir_fd = -1};
    arena_init(&r->arena, LIMIT_REQUEST_ARENA);
    loop_timer_init(&r->stop, stop, r);
    loop_timer_init(&r->idle, idle, r);
}

int restoring_open(struct restoring *r, int dir_fd, struct err *err)
{
    struct json *order;
    r->dir_fd = dir_fd;
    const int rc = restore_order_read(dir_fd, &r->arena, &order, err);
    if (rc < 0)
        return rc;
    if (str_is(json_path_str(order, "phase"), RESTORE_ORDER_COMMITTED)) {
        r->order = order;
        return 0;
    }
    arena_done(&r->arena);
    if (file_exists(dir_fd, SET_ASIDE_FILE))
        return err_set(
            err, E_NOT_FOUND,
            "the corrupt store was set aside, and no backup has been restored yet: use "
            "the rescue page, or run `keelson restore FILE --in-place --rescue ADDRESS`");
    return 0;
}

void restoring_done(struct restoring *r)
{
    loop_timer_cancel(r->env->loop, &r->stop);
    loop_timer_cancel(r->env->loop, &r->idle);
    arena_done(&r->arena);
}
