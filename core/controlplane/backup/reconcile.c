/*
 * One pass over a Backup on one member. It merges the record with the disk (record.h), starts at
 * most one job, and updates the status: any member its files, and the leader the rest.
 *
 *   due -> written -> recorded -> copied by the running members -> current (status.time), Ready
 */
#include "controlplane/backup/backups_int.h"

#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/problems.h"
#include "controlplane/backup/default_backup.h"
#include "controlplane/backup/uploads.h"
#include "controlplane/backup/volumes.h"
#include "controlplane/store/backup/in_place.h"
#include "controlplane/store/format.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/cron.h"
#include "lib/codec/time.h"
#include "lib/port/zone_dir.h"

enum {
    SLEEP_MAX_MS = 600 * 1000,
    CLOCK_SLACK_S = 24 * 3600,
    ON_TIME_S = 60,
    COPIES_MS = 20 * 1000, /* and the time that the file takes at: */
    COPY_BYTES_PER_MS = 2000,
    POLL_MS = 1000,
    PRUNE_MS = 5000,
    VOLUMES_MS = 30 * 1000,
    VOLUMES_POLL_MS = 200,
    QUIET_COPY_FAILURES = 2, /* a holder may be restarting */
    /* What maxDiskPercent leaves free: half as much again as the default eviction threshold. */
    RESERVE_PERCENT = 15,
    RESERVE_MAX_GIB = 3,
};

struct pass {
    struct backups *b;
    struct plan *plan;
    struct arena *a;
    const char *name;
    struct backup_state *state;
    struct json *object;
    const struct json *spec, *status, *members;
    struct backup_record record;
    bool leading, has_holders, scheduled;
    bool old_leader;         /* of release 0.1.0, which lets nobody copy or record a file */
    int64_t create_revision; /* 0: the Backup is older than the last restore */
    int64_t now_ms, wake_ms; /* monotonic */
    int64_t due_s;           /* the time of the file that is to be written; 0: none */
    int64_t next_s;          /* 0: none will follow */
    struct err obstacle;     /* known before any attempt */
    const struct backup_entry *abandoned;
};

static void wake_at(struct pass *x, int64_t time_ms)
{
    if (time_ms > x->now_ms && time_ms < x->wake_ms)
        x->wake_ms = time_ms;
}

static bool is_set(const struct pass *x, const char *field)
{
    return json_path_bool(x->spec, field, false);
}

static uint64_t max_bytes(const struct pass *x)
{
    return x->b->disk_bytes / 100 * (uint64_t)json_path_i64(x->spec, "maxDiskPercent", 0);
}

/* ---- what there is ---- */

static int64_t create_revision(const struct pass *x)
{
    const struct str key =
        arena_join(x->a, (struct str[]){STR(IN_PLACE_BACKUPS), str_of(x->name)}, 2);
    const struct store_value *restored = store_get(x->b->o.store, STR(IN_PLACE_DONE_KEY));
    const struct store_value *backup = store_get(x->b->o.store, key);
    return backup && (!restored || backup->create_revision > restored->mod_revision)
               ? backup->create_revision
               : 0;
}

/* -E_AGAIN: a file has not been verified yet. */
static int read_record(struct pass *x)
{
    struct backup_record_input in = {.backup = x->object,
                                     .node_name = x->b->o.node_name,
                                     .members = x->members,
                                     .prune = x->leading && x->now_ms >= x->state->prune_ms,
                                     .has_holders = x->has_holders,
                                     .store_revision = store_revision(x->b->o.store),
                                     .create_revision = x->create_revision,
                                     .max_bytes = max_bytes(x)};
    in.files = backup_dir_files(x->b->dir, str_of(x->name), x->a, &in.file_count);
    for (size_t i = 0; i < in.file_count; i++)
        if (!in.files[i]->sha256[0] && !in.files[i]->damaged)
            return -E_AGAIN;
    const int rc = backup_record_merge(&in, x->a, &x->record);
    if (x->record.pruned)
        x->state->prune_ms = x->now_ms + PRUNE_MS;
    wake_at(x, x->state->prune_ms);
    if (x->record.count && !in.file_count) /* otherwise each check of the disk does this */
        wake_at(x, x->now_ms + BACKUPS_CHECK_MS);
    return rc;
}

/* ---- what is due ---- */

static void plan_once(struct pass *x, int64_t created_s)
{
    if (x->record.newest)
        return;
    if (json_get(x->status, "revision"))
        err_set(&x->obstacle, E_GONE,
                "no control plane node has an intact copy of the recorded file: create a new "
                "Backup. Deleting this one also deletes what store/backups still has of it");
    else if (!x->create_revision)
        err_set(&x->obstacle, E_GONE,
                "it had not finished in the restored state, and does not run again: delete it, "
                "and create a new Backup");
    else if (x->record.count)
        x->abandoned = &x->record.entries[0];
    else
        x->due_s = created_s;
}

/* A file is not named after a time that is long past, or before this process started: a restore
 * may have erased the record of the file that had that name. */
static bool is_on_time(const struct pass *x, int64_t scheduled_s)
{
    const int64_t late_s = plan_now_s(x->plan) - scheduled_s;
    return late_s <= ON_TIME_S && late_s * 1000 <= x->now_ms - x->b->opened_ms;
}

/* A file that is lost or cannot be copied is made up for under a new name. One with a future date
 * does not count, or no backup would be due until then. */
static int64_t time_to_write(const struct pass *x, int64_t scheduled_s)
{
    const int64_t now_s = plan_now_s(x->plan);
    int64_t time_s = x->old_leader || is_on_time(x, scheduled_s) ? scheduled_s : now_s;
    for (size_t i = 0; i < x->record.count; i++) {
        const struct backup_entry *e = &x->record.entries[i];
        if (e->file.time_s < scheduled_s || e->file.time_s > now_s + CLOCK_SLACK_S)
            continue;
        if (x->old_leader ? e->held != NULL : !e->lost)
            return 0;
        if (time_s <= e->file.time_s)
            time_s = now_s > e->file.time_s ? now_s : e->file.time_s + 1;
    }
    return time_s;
}

/* The record takes no file from before the creation time, which a wrong clock may have set. */
static void check_creation_time(struct pass *x, const struct cron *cron, int64_t created_s)
{
    int64_t next_us;
    if (x->record.count || cron_next(cron, plan_now_s(x->plan) * 1000000, NULL, &next_us) < 0 ||
        next_us / 1000000 + ON_TIME_S >= created_s)
        return;
    err_set(&x->obstacle, E_INVALID,
            "its creation time is in the future, and it writes no file before then: correct the "
            "control plane nodes' clocks. If they are right, delete it and create a new Backup");
    wake_at(x, x->now_ms + BACKUPS_CHECK_MS);
}

static void plan_schedule(struct pass *x, int64_t created_s)
{
    const int64_t now_s = plan_now_s(x->plan), created_us = created_s * 1000000;
    int64_t last_us = 0, next_us = 0;
    struct cron cron;
    if (cron_parse(json_path_str(x->spec, "schedule"), &zone_dir, x->a, &cron, NULL) < 0)
        return;
    check_creation_time(x, &cron, created_s);
    if (cron_last(&cron, created_us, now_s * 1000000, NULL, &last_us) == 0)
        x->due_s = time_to_write(x, last_us / 1000000);
    if (cron_next(&cron, last_us ? last_us : created_us, NULL, &next_us) == 0) {
        x->next_s = next_us / 1000000;
        wake_at(x, x->now_ms + 1000 * (x->next_s - now_s));
    } else if (!last_us) {
        err_set(&x->obstacle, E_INVALID, "spec.schedule has no time within the next five years");
    }
}

static void plan_file(struct pass *x)
{
    const int64_t created_s =
        time_text_ms(json_path_str(x->object, "metadata.creationTimestamp"), 0) / 1000;
    if (is_set(x, "suspend"))
        return;
    (x->scheduled ? plan_schedule : plan_once)(x, created_s);
    if (!x->due_s && !x->next_s)
        return;
    if (is_set(x, "encryptAtRest") && !x->b->has_key)
        err_set(&x->obstacle, E_NOT_FOUND,
                "the node cannot read or create keys/backup.key: see its log");
    else if (!is_set(x, "encryptAtRest") && !is_set(x, "plain") && !x->b->has_passphrase)
        err_set(&x->obstacle, E_UNAUTHORIZED,
                "no passphrase to encrypt the backup with: set backup.passphrase in keelson.yaml, "
                "or set spec.encryptAtRest or spec.plain for backups without the cluster's keys");
}

/* ---- jobs ---- */

static struct backup_dir_order order_of(const struct pass *x, int64_t time_s)
{
    const uint64_t share = max_bytes(x) ? x->b->disk_bytes / 100 * RESERVE_PERCENT : 0;
    const uint64_t max = (uint64_t)RESERVE_MAX_GIB << 30;
    return (struct backup_dir_order){str_of(x->name), time_s, share < max ? share : max,
                                     is_set(x, "encryptAtRest"), !is_set(x, "plain")};
}

/* Each failure moves on to the next one, so that an unavailable file does not hold up the rest. */
static const struct backup_entry *entry_to_copy(const struct pass *x)
{
    for (size_t i = 0; !x->old_leader && i < x->record.count; i++) {
        const struct backup_entry *e =
            &x->record.entries[(i + x->state->copy.backoff.failures) % x->record.count];
        if (e->wanted && !e->held && !e->lost)
            return e;
    }
    return NULL;
}

/* The file is to have the passwords of its volumes' repositories. If they cannot be stored, a file
 * without them is better than none. */
static bool awaits_volumes(struct pass *x)
{
    if (!x->due_s || volume_backups_are_ready(x->b->volumes, x->object)) {
        x->state->volumes_until_ms = 0;
        return false;
    }
    if (!x->state->volumes_until_ms)
        x->state->volumes_until_ms = x->now_ms + VOLUMES_MS;
    if (x->now_ms >= x->state->volumes_until_ms)
        return false;
    wake_at(x, x->now_ms + VOLUMES_POLL_MS);
    return true;
}

static int start_job(struct pass *x)
{
    struct backup_state *s = x->state;
    const struct backup_entry *missing = entry_to_copy(x);
    const bool leader_failed = str_is(json_path_str(x->status, "phase"), "Failed");
    const bool writes =
        x->due_s && !x->obstacle.code && (x->leading || x->old_leader || leader_failed);
    const bool waits = awaits_volumes(x);
    if (!writes)
        s->write = (struct backup_failure){0};
    if (!missing)
        s->copy = (struct backup_failure){0};
    wake_at(x, s->write.retry_ms);
    wake_at(x, s->copy.retry_ms);
    if (backups_busy(x->b))
        return 0;
    if (x->record.obsolete)
        return backups_remove(x->b, x->record.obsolete);
    if (writes && !waits && x->now_ms >= s->write.retry_ms) {
        const struct backup_dir_order order = order_of(x, x->due_s);
        if (x->now_ms >= s->current_until_ms)
            backups_confirm(x->b, &order);
        else
            backups_write(x->b, &order, is_set(x, "plain") || !x->b->has_passphrase);
    } else if (missing && x->now_ms >= s->copy.retry_ms) {
        const struct backup_dir_order order = order_of(x, missing->file.time_s);
        backups_copy(x->b, &order, missing);
    }
    return 0;
}

/* ---- status ---- */

static void put_time(struct arena *a, struct json *to, const char *name, int64_t time_s)
{
    char text[TIME_TEXT];
    time_format(time_s * 1000000, text);
    json_set_cstr(a, to, name, text);
}

/* A new file becomes the current one when the running members have it, or have had time enough. If
 * none of them has it by then, it is written again. */
static bool awaits_copies(struct pass *x, const struct backup_entry *e)
{
    size_t holding = 0, lacking = 0;
    if (!e || !x->has_holders || e->file.revision <= json_path_i64(x->status, "revision", 0))
        return false;
    for (const struct json *m = json_first(x->members); m; m = m->next)
        if (json_path_bool(m, "running", false))
            ++*(backup_entry_has_holder(e, json_path_str(m, "name")) ? &holding : &lacking);
    if (!x->state->copies_until_ms)
        x->state->copies_until_ms =
            x->now_ms + COPIES_MS + (int64_t)(e->file.size_bytes / COPY_BYTES_PER_MS);
    if (x->now_ms < x->state->copies_until_ms)
        return lacking > 0;
    if (!holding) {
        x->abandoned = e;
        x->state->copies_until_ms = 0;
    }
    return !holding;
}

/* A Backup that runs once keeps these fields if its file is lost: they show that it has run. */
static void put_current(struct pass *x, struct json *status)
{
    const struct backup_entry *e = x->record.newest;
    x->state->copies_until_ms = 0;
    if (e) {
        json_set_i64(x->a, status, "revision", e->file.revision);
        json_set_i64(x->a, status, "sizeBytes", (int64_t)e->file.size_bytes);
        put_time(x->a, status, "time", e->file.time_s);
    } else if (x->scheduled) {
        json_remove(status, "revision");
        json_remove(status, "sizeBytes");
        json_remove(status, "time");
    }
}

/* Only the member itself knows why, and reports that as a warning. */
static void put_missing_copies(struct pass *x, struct json *status)
{
    const char *names = NULL;
    if (!x->has_holders || !x->record.newest)
        return;
    for (const struct json *m = json_first(x->members); m; m = m->next) {
        const char *name = json_path_cstr(m, "name");
        if (name[0] && !backup_entry_has_holder(x->record.newest, str_of(name)))
            names = names ? arena_printf(x->a, "%s, %s", names, name) : name;
    }
    if (!names)
        return;
    json_set_cstr(x->a, status, "reason", "MissingCopies");
    json_set_cstr(
        x->a, status, "message",
        arena_printf(x->a,
                     "no copy of the newest file is on %s. A control plane node must run, "
                     "have free disk space and reach a holder: see `keelson health`",
                     names));
}

static void put_phase(struct pass *x, struct json *status)
{
    const struct err *why = x->obstacle.code ? &x->obstacle : &x->state->write.why;
    const bool copying = awaits_copies(x, x->record.newest);
    if (copying)
        wake_at(x, x->now_ms + POLL_MS);
    else
        put_current(x, status);
    json_set_cstr(x->a, status, "phase",
                  why->code             ? "Failed"
                  : copying || x->due_s ? "Writing"
                  : x->record.newest    ? "Ready"
                                        : "Waiting");
    json_set_cstr(x->a, status, "node", x->b->o.node_name);
    json_remove(status, "nextTime");
    json_remove(status, "reason");
    json_remove(status, "message");
    if (x->next_s)
        put_time(x->a, status, "nextTime", x->next_s);
    if (x->obstacle.code == E_UNAUTHORIZED)
        json_set_cstr(x->a, status, "reason", "NoPassphrase");
    if (why->code)
        json_set_cstr(x->a, status, "message", why->text);
    else if (!copying)
        put_missing_copies(x, status);
    if (why->code && !str_is(json_path_str(x->status, "message"), why->text))
        plan_event(x->plan, x->object, "Warning", "BackupFailed", "backup-controller", why->text);
}

static const char *copy_failure(const struct backup_state *s)
{
    return s->copy.backoff.failures > QUIET_COPY_FAILURES ? s->copy.why.text : NULL;
}

static int put_upload(struct pass *x, struct json *status)
{
    const struct str time = json_path_str(status, "time");
    const struct backup_file *current = NULL;
    for (size_t i = 0; i < x->record.count; i++)
        if (str_eq(json_path_str(x->record.entries[i].json, "time"), time))
            current = x->record.entries[i].held;
    json_remove(status, "s3");
    const int rc = uploads_reconcile(x->b->uploads, x->plan, x->object, current, status);
    struct json *s3 = json_get(status, "s3");
    if (s3 && !current && copy_failure(x->state) && !str_eq(json_path_str(s3, "time"), time)) {
        json_set_cstr(x->a, s3, "phase", "Failed");
        json_set_cstr(
            x->a, s3, "message",
            arena_printf(x->a, "the leader has no copy to upload: %s", copy_failure(x->state)));
    }
    return rc;
}

static int update_status(struct pass *x)
{
    struct json *status = json_clone(x->a, x->status), *files = json_new(x->a, JSON_ARRAY);
    if (!status)
        return -E_NOMEM;
    if (x->leading)
        put_phase(x, status);
    for (size_t i = 0; i < x->record.count; i++)
        if (&x->record.entries[i] != x->abandoned)
            json_append(x->a, files, x->record.entries[i].json);
    if (json_count(files) || json_get(status, "files"))
        json_set(x->a, status, "files", files);
    const char *path = arena_printf(x->a, BACKUPS_PATH "/%s/status", x->name);
    if ((x->leading && put_upload(x, status) < 0) || x->a->failed)
        return -E_NOMEM;
    if (!x->old_leader && !json_equal(x->status, status)) {
        json_set(x->a, x->object, "status", status);
        plan_update(x->plan, path, x->object, x->b->cache);
    }
    return 0;
}

/* why NULL: there is nothing to report. */
static void report(struct backups *b, const char *name, const char *why)
{
    char key[BACKUP_NAME_BYTES + 16];
    STR_MUST_FORMAT(key, sizeof key, "backup %s", name);
    if (why)
        api_problem_set(b->o.api, key, API_WARNING, "it has no current copy of the Backup %s: %s",
                        name, why);
    else
        api_problem_clear(b->o.api, key);
    api_problem_about(b->o.api, key, "Copy missing", "backups", STR(""), str_of(name));
}

/* ---- the pass ---- */

static int forget(struct backups *b, const char *name)
{
    const struct backup_file *f = backup_dir_file(b->dir, str_of(name), INT64_MAX, true, 0);
    report(b, name, NULL);
    uploads_forget(b->uploads, name);
    if (backups_busy(b))
        return 0;
    mem_free(map_remove(&b->states, str_of(name)));
    return f ? backups_remove(b, f) : 0;
}

static struct backup_state *state_of(struct backups *b, const char *name)
{
    struct backup_state *s = map_get(&b->states, str_of(name));
    if (s || ((s = mem_zalloc(sizeof *s)) && map_set(&b->states, str_of(name), s, NULL) == 0))
        return s;
    mem_free(s);
    return NULL;
}

static int begin_pass(struct pass *x, const struct object *object)
{
    if (!(x->state = state_of(x->b, x->name)) || !(x->object = object_json(object, x->a)))
        return -E_NOMEM;
    x->spec = json_get(x->object, "spec");
    x->status = json_object_at(x->a, x->object, "status");
    x->members = problem_reports_members(x->b->o.api, x->a);
    x->leading = store_leading(x->b->o.store);
    x->has_holders = format_allows(store_format(x->b->o.store), GATE_BACKUP_HOLDERS);
    x->scheduled = json_path_str(x->spec, "schedule").n > 0;
    x->create_revision = create_revision(x);
    x->now_ms = loop_now_ms(x->b->loop);
    x->wake_ms = x->now_ms + SLEEP_MAX_MS;
    x->old_leader = !x->has_holders && !x->leading;
    for (const struct json *m = json_first(x->members); m; m = m->next)
        if (json_path_bool(m, "leader", false) && json_path_str(m, "address").n)
            x->old_leader = false;
    return x->members ? read_record(x) : -E_NOMEM;
}

int backups_reconcile(struct backups *b, const char *name, struct plan *p)
{
    const struct object *object = cache_get(b->cache, "", name);
    struct pass x = {.b = b, .plan = p, .a = plan_arena(p), .name = name};
    if (!object)
        return forget(b, name);
    int rc = begin_pass(&x, object);
    if (rc < 0)
        return rc == -E_AGAIN ? 0 : rc;
    if (!x.leading) {
        uploads_forget(b->uploads, name);
        x.state->copies_until_ms = 0;
    }
    plan_file(&x);
    if ((rc = start_job(&x)) == 0)
        rc = update_status(&x);
    const struct err *write = &x.state->write.why; /* the leader's is in the status */
    report(b, name, !x.leading && write->code ? write->text : copy_failure(x.state));
    controller_enqueue_after(b->controller, name, x.wake_ms - x.now_ms);
    return rc;
}
