/*
 * See backups.h. One reconcile begins at most one thing (a file to write or to remove), and only when
 * nothing is under way; what ends brings all Backups here again.
 *
 *   due -> seal from keys (unless plain) -> snapshot -> file (backup_dir's thread) -> status
 */
#include "backup/backups.h"

#include <stdio.h>

#include "api/local.h"
#include "api/problems.h"
#include "backup/backup_dir.h"
#include "backup/default_backup.h"
#include "backup/sealed_backups.h"
#include "backup/uploads.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str_buffer.h"
#include "client/cache.h"
#include "client/controller.h"
#include "codec/time.h"
#include "codec/cron.h"
#include "port/disk_dir.h"
#include "port/fd.h"
#include "port/file.h"
#include "port/zone_dir.h"
#include "store/backup/in_place.h"

#define DEFAULT_KEY "/default" /* of the reconcile that creates it; no Backup has that name */

enum { AGAIN_S = 60, AGAIN_MAX_S = 900, READ_AGAIN_MS = 1000, SLEEP_MOST_S = 600, NAME = 64 };
/* What a Backup with maxDiskPercent leaves free: half as much again as the default eviction threshold. */
enum { RESERVE_PERCENT = 15, RESERVE_MAX_GIB = 3 };

/* A question to keys or the store, which may outlive who asked. */
struct asked {
    struct backups *backups; /* NULL: gone */
};

/* A backup that could not be made, until one is. */
struct trouble {
    struct list link;
    char backup[NAME];
    int64_t again_s, delay_s;
    bool told; /* as an Event */
    bool foreseen; /* by obstacle(), and not by an attempt */
    struct err why;
};

struct backups {
    struct loop *loop;
    struct backup_dir *dir;
    struct backups_options o;
    struct loop_timer begin;
    struct client client;
    struct cache *cache;
    struct cache_listener *listener;
    struct controller *controller;
    struct uploads *uploads;
    struct list troubles;
    struct asked *asked; /* NULL: nothing is asked */
    char writing[NAME];  /* the Backup whose file is being made, or "" */
    struct backup_dir_order order; /* of that file */
    bool loaded, has_passphrase, has_key;
    uint64_t disk_bytes;
    struct buf keys;     /* sealed, of that file */
};

/* What is to be decided on for one Backup. */
struct wish {
    const char *name;
    const struct json *spec;
    int64_t created_s, now_s;
    bool never_due; /* a schedule such as February 30 */
    bool missed;    /* it runs once, and this node has no file from before a restore in place */
    int64_t due_s;  /* the last time a file is for; 0: there was none yet */
    int64_t next_s; /* 0: there is none to come */
    size_t files, ahead; /* ahead: those of them that were dated by a clock that was ahead */
    const struct backup_file *newest;
};

/* ---- questions ---- */

static int ask(struct backups *b)
{
    b->asked = mem_zalloc(sizeof *b->asked);
    if (!b->asked)
        return -E_NOMEM;
    b->asked->backups = b;
    return 0;
}

/* Who asked, or NULL. */
static struct backups *answered(struct asked *asked)
{
    struct backups *b = asked->backups;
    mem_free(asked);
    if (b)
        b->asked = NULL;
    return b;
}

/* ---- everything again ---- */

static bool again_object(void *ctx, struct object *o)
{
    struct backups *b = ctx;
    controller_enqueue(b->controller, o->name);
    return true;
}

static void again_file(void *ctx, struct str backup)
{
    struct backups *b = ctx;
    char name[NAME];
    if (str_copy(name, sizeof name, backup))
        controller_enqueue(b->controller, name);
}

static void again(struct backups *b)
{
    cache_each(b->cache, again_object, b);
    backup_dir_owners(b->dir, again_file, b);
    controller_enqueue(b->controller, DEFAULT_KEY);
}

void backups_look(struct backups *b)
{
    if (b && b->uploads)
        again(b);
}

/* ---- trouble ---- */

static struct trouble *trouble_of(struct backups *b, const char *backup)
{
    struct trouble *t;
    LIST_EACH(t, &b->troubles, link)
        if (cstr_eq(t->backup, backup))
            return t;
    return NULL;
}

/* The status is the leader's, so the others tell `keelson health` themselves. t NULL: there is no trouble. */
static void report(struct backups *b, const char *backup, const struct trouble *t)
{
    char key[NAME + 16];
    if (!str_format(key, sizeof key, "backup %s", backup))
        return;
    if (t && !store_leading(b->o.store))
        api_problem_set(b->o.api, key, API_WARNING, "it has no current copy of the Backup %s: %s", backup, t->why.text);
    else
        api_problem_clear(b->o.api, key);
}

static void trouble_end(struct trouble *t)
{
    if (!t)
        return;
    list_remove(&t->link);
    mem_free(t);
}

static void trouble_begin(struct backups *b, const char *backup, const struct err *why, bool foreseen)
{
    struct trouble *t = trouble_of(b, backup);
    if (!t || !cstr_eq(t->why.text, why->text)) /* not at each try */
        log_err("backup %s: %s", backup, why->text);
    if (!t) {
        if (!(t = mem_zalloc(sizeof *t)))
            return;
        STR_MUST_FORMAT(t->backup, sizeof t->backup, "%s", backup);
        list_push_back(&b->troubles, &t->link);
    }
    t->told = t->told && cstr_eq(t->why.text, why->text);
    t->why = *why;
    t->foreseen = foreseen;
    /* An attempt may write much before it runs out of space. */
    t->delay_s = foreseen ? 0 : !t->delay_s ? AGAIN_S : 2 * t->delay_s < AGAIN_MAX_S ? 2 * t->delay_s : AGAIN_MAX_S;
    t->again_s = loop_realtime_ns(b->loop) / 1000000000 + t->delay_s;
}

static bool is_encrypted_at_rest(const struct json *spec)
{
    return json_path_bool(spec, "encryptAtRest", false);
}

/* -E_UNAUTHORIZED: there is no passphrase. */
static int obstacle(const struct backups *b, const struct wish *w, struct err *err)
{
    if (w->never_due)
        return err_set(err, E_INVALID, "spec.schedule has no time within the next five years");
    if (!w->next_s && (!w->due_s || (w->newest && w->newest->time_s >= w->due_s)))
        return 0; /* it has nothing more to write */
    if (is_encrypted_at_rest(w->spec))
        return b->has_key ? 0 : err_set(err, E_NOT_FOUND, "the node cannot read or create keys/backup.key: see its log");
    if (b->has_passphrase || json_path_bool(w->spec, "plain", false))
        return 0;
    return err_set(err, E_UNAUTHORIZED, "no passphrase to encrypt the backup with: set backup.passphrase in keelson.yaml, "
                                        "or set spec.encryptAtRest or spec.plain for backups without the cluster's keys");
}

/* So that the owner does not learn of it only when the backup is due. */
static void foresee_trouble(struct backups *b, const struct wish *w)
{
    struct trouble *t = trouble_of(b, w->name);
    struct err why = {0};
    if (obstacle(b, w, &why) < 0)
        trouble_begin(b, w->name, &why, true);
    else if (t && t->foreseen)
        trouble_end(t);
}

/* ---- a file ---- */

static void write_ended(struct backups *b, int rc, const struct err *err)
{
    if (rc < 0)
        trouble_begin(b, b->writing, err, false);
    else
        trouble_end(trouble_of(b, b->writing));
    b->writing[0] = 0;
    buf_clear(&b->keys);
    again(b);
}

static void written(void *ctx, int rc, const struct err *err)
{
    write_ended(ctx, rc, err);
}

static void write_file(struct backups *b, const struct backup_seal *seal)
{
    struct backup_writer writer;
    struct backup_seal own = {0};
    struct err err = {0};
    if (seal) {
        own = *seal;
        buf_append_str(&b->keys, seal->keys);
        own.keys = buf_str(&b->keys);
    }
    int rc = b->keys.failed ? -E_NOMEM : api_backup_begin(b->o.api, seal ? &own : NULL, &writer);
    mem_wipe(&own, sizeof own);
    if (rc == 0)
        rc = backup_dir_write(b->dir, &b->order, &writer, written, b);
    if (rc < 0) {
        err_set(&err, -rc, "%s", err_text(rc));
        write_ended(b, rc, &err);
    }
}

static void sealed(void *arg, int rc, const struct backup_seal *seal)
{
    struct backups *b = answered(arg);
    struct err err = {0};
    if (!b)
        return;
    if (rc == 0) {
        write_file(b, seal);
        return;
    }
    err_set(&err, -rc, "cannot get the backup encryption key: %s", err_text(rc));
    write_ended(b, rc, &err);
}

/* 0: no limit. */
static uint64_t max_bytes(const struct backups *b, const struct wish *w)
{
    return b->disk_bytes / 100 * (uint64_t)json_path_i64(w->spec, "maxDiskPercent", 0);
}

static uint64_t reserve_bytes(const struct backups *b, const struct wish *w)
{
    const uint64_t share = b->disk_bytes / 100 * RESERVE_PERCENT, max = (uint64_t)RESERVE_MAX_GIB << 30;
    return !max_bytes(b, w) ? 0 : share < max ? share : max;
}

static int write_begin(struct backups *b, const struct wish *w)
{
    bool plain = json_bool(json_get(w->spec, "plain"), false) || (is_encrypted_at_rest(w->spec) && !b->has_passphrase);
    int rc = plain ? 0 : ask(b);
    if (rc < 0)
        return rc;
    STR_MUST_FORMAT(b->writing, sizeof b->writing, "%s", w->name);
    b->order = (struct backup_dir_order){str_of(b->writing), w->due_s, reserve_bytes(b, w), is_encrypted_at_rest(w->spec)};
    if (plain)
        write_file(b, NULL);
    else if ((rc = keys_client_backup(b->o.keys, sealed, b->asked)) < 0)
        answered(b->asked)->writing[0] = 0;
    return rc;
}

static void removed(void *ctx, int rc, const struct err *err)
{
    if (rc < 0)
        log_err("backups: %s", err->text);
    else
        again(ctx);
}

/* ---- decisions ---- */

static void count_files(struct backups *b, struct wish *w)
{
    enum { CLOCK_SLACK_S = 24 * 3600 };
    const int64_t latest_s = (w->now_s > w->created_s ? w->now_s : w->created_s) + CLOCK_SLACK_S;
    for (const struct backup_file *f; (f = backup_dir_file(b->dir, str_of(w->name), w->created_s, false, w->files)); w->files++)
        w->ahead += f->time_s > latest_s;
}

/* Newest first. Files with a future date count as the oldest, or no backup would be due until that date. */
static const struct backup_file *file_at(struct backups *b, const struct wish *w, size_t i)
{
    return i < w->files ? backup_dir_file(b->dir, str_of(w->name), w->created_s, false, (i + w->ahead) % w->files) : NULL;
}

/* Then a file written now would have another state than those of the same name on other nodes. */
static bool predates_restore(struct backups *b, struct arena *a, const char *name)
{
    const struct str key = arena_join(a, (struct str[]){STR(IN_PLACE_BACKUPS), str_of(name)}, 2);
    const struct store_value *restored = store_get(b->o.store, STR(IN_PLACE_DONE_KEY));
    const struct store_value *backup = restored ? store_get(b->o.store, key) : NULL;
    return restored && (!backup || backup->create_revision <= restored->mod_revision);
}

static struct wish wish_of(struct backups *b, struct arena *a, const char *name, const struct json *o, int64_t now_s)
{
    struct str schedule = json_path_str(o, "spec.schedule");
    struct wish w = {.name = name, .spec = json_get(o, "spec"), .now_s = now_s};
    struct cron cron;
    int64_t last, next;
    w.created_s = time_text_ms(json_path_str(o, "metadata.creationTimestamp"), 0) / 1000;
    count_files(b, &w);
    w.newest = w.ahead < w.files ? file_at(b, &w, 0) : NULL;
    if (!schedule.n) {
        w.missed = !w.files && predates_restore(b, a, name);
        w.due_s = w.missed ? 0 : w.created_s;
    } else if (cron_parse(schedule, &zone_dir, a, &cron, NULL) == 0) {
        if (cron_last(&cron, w.created_s * 1000000, now_s * 1000000, NULL, &last) == 0)
            w.due_s = last / 1000000;
        if (cron_next(&cron, (w.due_s ? w.due_s : w.created_s) * 1000000, NULL, &next) == 0)
            w.next_s = next / 1000000;
        w.never_due = !w.due_s && !w.next_s;
    }
    if (json_bool(json_get(w.spec, "suspend"), false)) {
        w.due_s = w.next_s = 0;
        w.never_due = false;
    }
    return w;
}

/* The newest file stays in any case. */
static bool exceeds_its_share(struct backups *b, const struct wish *w)
{
    const uint64_t max = max_bytes(b, w);
    uint64_t bytes = 0;
    for (size_t i = 0; max && i < w->files; i++)
        bytes += file_at(b, w, i)->size_bytes;
    return w->files > 1 && bytes > max;
}

/* What is to go: files of an object of this name before this one, and more than are to be kept. */
static const struct backup_file *superfluous(struct backups *b, const struct wish *w)
{
    struct str name = str_of(w->name);
    const struct backup_file *f = backup_dir_file(b->dir, name, w->created_s, true, 0);
    int64_t keep = json_path_i64(w->spec, "keep", 1);
    if (f || (w->files <= (size_t)(keep > 0 ? keep : 1) && !exceeds_its_share(b, w)))
        return f;
    return file_at(b, w, w->files - 1);
}

static bool is_due(struct backups *b, const struct wish *w)
{
    const struct trouble *t = trouble_of(b, w->name);
    return w->due_s && (!w->newest || w->newest->time_s < w->due_s) && (!t || (!t->foreseen && t->again_s <= w->now_s));
}

static int act(struct backups *b, const struct wish *w)
{
    if (b->writing[0] || backup_dir_busy(b->dir))
        return 0;
    const struct backup_file *f = superfluous(b, w);
    if (f)
        return backup_dir_remove(b->dir, f, removed, b);
    return is_due(b, w) ? write_begin(b, w) : 0;
}

/* ---- what is said ---- */

static void put_time(struct arena *a, struct json *to, const char *name, int64_t time_s)
{
    char text[TIME_TEXT];
    time_format(time_s * 1000000, text);
    json_set_cstr(a, to, name, text);
}

static void put_files(struct backups *b, struct arena *a, const struct wish *w, struct json *status)
{
    const struct backup_file *f;
    struct json *files = json_array_at(a, status, "files");
    for (size_t i = 0; (f = file_at(b, w, i)); i++) {
        struct json *one = json_append(a, files, json_new(a, JSON_OBJECT));
        json_set_cstr(a, one, "name", f->name);
        json_set_i64(a, one, "revision", f->revision);
        json_set_i64(a, one, "sizeBytes", (int64_t)f->size_bytes);
        put_time(a, one, "time", f->time_s);
    }
    if ((f = w->newest)) {
        json_set_i64(a, status, "revision", f->revision);
        json_set_i64(a, status, "sizeBytes", (int64_t)f->size_bytes);
        put_time(a, status, "time", f->time_s);
    }
}

static int tell(struct backups *b, struct plan *p, struct arena *a, struct json *o, const struct wish *w)
{
    struct trouble *t = trouble_of(b, w->name);
    if (w->missed && json_path_i64(o, "status.revision", 0))
        return 0; /* the status names a node that has the file */
    struct json *status = json_new(a, JSON_OBJECT);
    json_set_cstr(a, status, "phase",
                  cstr_eq(b->writing, w->name) ? "Writing" : t || w->missed ? "Failed" : w->newest ? "Ready" : "Waiting");
    json_set_cstr(a, status, "node", b->o.node_name);
    if (w->missed)
        json_set_cstr(a, status, "message", "a restore replaced the state before it was backed up: create a new Backup");
    else if (t)
        json_set_cstr(a, status, "message", t->why.text);
    if (t && t->foreseen && t->why.code == E_UNAUTHORIZED)
        json_set_cstr(a, status, "reason", "NoPassphrase");
    if (w->next_s)
        put_time(a, status, "nextTime", w->next_s);
    put_files(b, a, w, status);
    if (t && !t->told)
        plan_event(p, o, "Warning", "BackupFailed", "backup-controller", t->why.text);
    if (t)
        t->told = true;
    int rc = uploads_reconcile(b->uploads, p, o, w->newest, status);
    const struct json *before = json_get(o, "status");
    if (rc < 0 || (before && json_equal(before, status)))
        return rc;
    json_set(a, o, "status", status);
    char *path = client_path(a, "machine.keelson.dev", "v1alpha1", NULL, "backups", w->name, "status");
    if (path)
        plan_update(p, path, o, b->cache);
    return 0;
}

static bool owes_default(struct backups *b)
{
    return !b->o.external_etcd && store_leading(b->o.store) && default_backup_is_pending(b->o.store);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct backups *b = ctx;
    struct object *object = cache_get(b->cache, "", key);
    (void)err;
    if (cstr_eq(key, DEFAULT_KEY))
        return owes_default(b) ? default_backup_reconcile(b->o.store, b->cache, p) : 0;
    if (!object) { /* all of its files go */
        const struct backup_file *f = backup_dir_file(b->dir, str_of(key), INT64_MAX, true, 0);
        trouble_end(trouble_of(b, key));
        report(b, key, NULL);
        uploads_forget(b->uploads, key);
        return f && !b->writing[0] && !backup_dir_busy(b->dir) ? backup_dir_remove(b->dir, f, removed, b) : 0;
    }
    struct json *o = object_json(object, a);
    if (!o)
        return -E_NOMEM;
    struct wish w = wish_of(b, a, key, o, plan_now_s(p));
    foresee_trouble(b, &w);
    int rc = act(b, &w);
    report(b, key, trouble_of(b, key));
    if (rc < 0)
        return rc;
    if (!store_leading(b->o.store))
        uploads_forget(b->uploads, key);
    else if ((rc = tell(b, p, a, o, &w)) < 0)
        return rc;
    const struct trouble *t = trouble_of(b, key);
    int64_t then_s = t && !t->foreseen && t->again_s > w.now_s && (!w.next_s || t->again_s < w.next_s) ? t->again_s : w.next_s;
    if (then_s)
        plan_requeue(p, 1000 * (then_s - w.now_s < SLEEP_MOST_S ? then_s - w.now_s : SLEEP_MOST_S));
    return 0;
}

/* ---- beginning and end ---- */

static void changed(void *ctx, struct object *old, struct object *new)
{
    struct backups *b = ctx;
    controller_enqueue(b->controller, new ? new->name : old->name);
    controller_enqueue(b->controller, DEFAULT_KEY);
}

static void synced(void *ctx)
{
    again(ctx);
}

static int run(struct backups *b)
{
    static const struct cache_handlers handlers = {changed, synced};
    struct controller_options o = {
        .client = &b->client, .name = "backups", .workers = 1, .reconcile = reconcile, .ctx = b};
    int rc = api_account_client(b->o.api, "backup-controller", &b->client);
    if (rc == 0)
        rc = cache_new(&b->client, BACKUPS_PATH, NULL, NULL, &b->cache);
    if (rc == 0)
        rc = controller_new(&o, &b->controller);
    struct uploads_options uploads = {.loop = b->loop, .store = b->o.store, .disk = backup_dir_disk(b->dir),
                                      .controller = b->controller, .url_client = b->o.url_client, .ctx = b->o.ctx};
    if (rc == 0)
        rc = uploads_new(&uploads, &b->uploads);
    if (rc == 0)
        rc = controller_await(b->controller, b->cache);
    if (rc == 0)
        rc = cache_listen(b->cache, &handlers, b, &b->listener);
    return rc;
}

/* A replica that has just started may know an older state, in which a Backup is missing whose files it has. */
static void state_known(void *arg, int rc)
{
    struct backups *b = answered(arg);
    if (!b || rc == -E_CLOSED)
        return;
    if (rc < 0)
        loop_timer_set(b->loop, &b->begin, READ_AGAIN_MS);
    else if ((rc = run(b)) < 0)
        log_err("backups are disabled: %s", err_text(rc));
}

static void begin(void *ctx)
{
    struct backups *b = ctx;
    int rc = ask(b);
    if (rc < 0)
        loop_timer_set(b->loop, &b->begin, READ_AGAIN_MS);
    else if ((rc = store_read(b->o.store, state_known, b->asked)) < 0)
        state_known(b->asked, rc);
}

int backups_open(struct loop *loop, int dir_fd, struct backups **ret_backups, struct err *err)
{
    struct backups *b = mem_zalloc(sizeof *b);
    struct disk disk;
    int fd;
    if (!b)
        return err_set(err, E_NOMEM, "out of memory");
    b->loop = loop;
    list_init(&b->troubles);
    buf_init(&b->keys, BACKUP_KEYS_MOST);
    loop_timer_init(&b->begin, begin, b);
    int rc = file_make_dir(dir_fd, "backups", 0700, (uid_t)-1, &fd, err);
    if (rc == 0) {
        b->disk_bytes = fd_file_system_bytes(fd);
        rc = disk_dir_open(fd, &disk);
        fd_close(fd);
        if (rc == 0)
            rc = sealed_backups_open(disk, &disk);
        rc = rc < 0 ? err_set(err, -rc, "directory of backups: %s", err_text(rc))
                    : backup_dir_open(loop, disk, &b->dir, err);
    }
    if (rc < 0)
        mem_free(b);
    else
        *ret_backups = b;
    return rc;
}

struct disk *backups_disk(struct backups *b)
{
    return b ? backup_dir_disk(b->dir) : NULL;
}

const struct backup_dir *backups_dir(const struct backups *b)
{
    return b->dir;
}

int backups_set_keys(struct backups *b, const struct keys_info *info, struct err *err)
{
    if (!b)
        return 0;
    const bool first = !b->loaded;
    b->loaded = true;
    b->has_passphrase = info->has_backup_passphrase;
    if (info->backup_key.n == SHA256_BYTES) {
        sealed_backups_set_key(backup_dir_disk(b->dir), (const uint8_t *)info->backup_key.p);
        b->has_key = true;
    }
    backups_look(b);
    return first ? backup_dir_load(b->dir, err) : 0;
}

int backups_write_state(struct backups *b, struct store *store, struct str cluster, struct str backup, int64_t time_s,
                        backup_dir_done *done, void *ctx)
{
    const struct backup_dir_order order = {.backup = backup, .time_s = time_s, .encrypt_at_rest = true};
    struct backup_options o = {.time_s = time_s, .cluster = cluster, .program = STR("keelson"), .compress = true};
    struct backup_writer writer;
    int rc = store_snapshot_take(store, &o.snapshot);
    if (rc < 0)
        return rc;
    rc = backup_writer_init(&writer, &o);
    store_snapshot_release(o.snapshot);
    return rc < 0 ? rc : backup_dir_write(b->dir, &order, &writer, done, ctx);
}

void backups_encrypt(struct backups *b)
{
    if (b)
        sealed_backups_migrate(backup_dir_disk(b->dir));
}

void backups_start(struct backups *b, const struct backups_options *o)
{
    if (!b)
        return;
    b->o = *o;
    loop_timer_set(b->loop, &b->begin, 0);
}

void backups_stop(struct backups *b)
{
    if (!b)
        return;
    loop_timer_cancel(b->loop, &b->begin);
    if (b->asked)
        b->asked->backups = NULL;
    b->asked = NULL;
    backup_dir_stop(b->dir);
    uploads_free(b->uploads);
    b->uploads = NULL;
    controller_free(b->controller);
    if (b->listener)
        cache_unlisten(b->listener);
    if (b->cache)
        cache_free(b->cache);
    if (b->client.ops)
        b->client.ops->close(b->client.self);
    b->controller = NULL;
    b->listener = NULL;
    b->cache = NULL;
    b->client.ops = NULL;
}

void backups_free(struct backups *b)
{
    if (!b)
        return;
    backups_stop(b);
    backup_dir_free(b->dir);
    while (!list_empty(&b->troubles))
        trouble_end(LIST_FIRST(&b->troubles, struct trouble, link));
    buf_done(&b->keys);
    mem_free(b);
}
