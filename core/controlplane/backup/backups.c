/* See backups.h. This file has the life cycle and the jobs; reconcile.c decides. */
#include "controlplane/backup/backups_int.h"

#include <stdio.h>

#include "controlplane/api/about/problem_reports.h"
#include "controlplane/api/local.h"
#include "controlplane/api/machine/backup_transfer.h"
#include "controlplane/backup/default_backup.h"
#include "controlplane/backup/sealed_backups.h"
#include "controlplane/backup/uploads.h"
#include "controlplane/backup/volumes.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_dir.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "controlplane/store/peers/peers.h"

#define DEFAULT_KEY "/default" /* of the reconcile that creates it; no Backup has that name */

enum {
    WRITE_RETRY_MS = 60 * 1000, /* an attempt may write much before it runs out of space */
    WRITE_RETRY_MAX_MS = 900 * 1000,
    COPY_RETRY_MS = 500,
    COPY_RETRY_MAX_MS = 30 * 1000,
    READ_AGAIN_MS = 1000,
    CURRENT_MS = 1000,
};

/* A question to keys or the store, which may outlive who asked. */
struct asked {
    struct backups *backups; /* NULL: gone */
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
    char name[BACKUP_NAME_BYTES];
    if (str_copy(name, sizeof name, backup))
        controller_enqueue(b->controller, name);
}

static void check(void *ctx);

static void again(struct backups *b)
{
    struct map_iter it;
    struct str name;
    void *state;
    if (b->check_due)
        check(b);
    for (map_iter_init(&b->states, &it); map_iter_next(&b->states, &it, &name, &state);)
        again_file(b, name);
    cache_each(b->cache, again_object, b);
    backup_dir_owners(b->dir, again_file, b);
    controller_enqueue(b->controller, DEFAULT_KEY);
}

void backups_look(struct backups *b)
{
    if (!b || !b->uploads)
        return;
    again(b);
    volume_backups_look(b->volumes);
}

/* ---- jobs ---- */

bool backups_busy(const struct backups *b)
{
    return b->job[0] || backup_dir_busy(b->dir);
}

static void job_begin(struct backups *b, const struct backup_dir_order *order)
{
    STR_MUST_COPY(b->job, sizeof b->job, order->backup);
    b->order = *order;
    b->order.backup = str_of(b->job);
}

static struct backup_state *job_state(const struct backups *b)
{
    return map_get(&b->states, str_of(b->job));
}

static void job_end(struct backups *b, struct backup_failure *f, const struct err *why, int64_t first_ms, int64_t max_ms)
{
    if (why->code && !cstr_eq(f->why.text, why->text))
        log_warn("backup %s: %s", b->job, why->text);
    if (why->code)
        f->retry_ms = loop_now_ms(b->loop) + backoff_next(&f->backoff, first_ms, max_ms);
    else
        backoff_reset(&f->backoff);
    f->why = *why;
    b->job[0] = 0;
    again(b);
}

static void confirmed(void *arg, int rc)
{
    struct backups *b = answered(arg);
    if (!b)
        return;
    if (rc == 0)
        job_state(b)->current_until_ms = loop_now_ms(b->loop) + CURRENT_MS;
    else
        job_state(b)->write.retry_ms = loop_now_ms(b->loop) + READ_AGAIN_MS;
    b->job[0] = 0;
    again(b);
}

/* A member that is cut off would write an old state, or a file that exists already. */
void backups_confirm(struct backups *b, const struct backup_dir_order *order)
{
    if (ask(b) < 0)
        return;
    job_begin(b, order);
    const int rc = store_read(b->o.store, confirmed, b->asked);
    if (rc < 0)
        confirmed(b->asked, rc);
}

static void written(void *ctx, int rc, const struct err *err)
{
    struct backups *b = ctx;
    (void)rc;
    buf_clear(&b->keys);
    job_end(b, &job_state(b)->write, err, WRITE_RETRY_MS, WRITE_RETRY_MAX_MS);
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
    if (rc == 0) {
        str_shorten(writer.origin.backup, sizeof writer.origin.backup, b->order.backup);
        writer.origin.time_s = b->order.time_s;
        rc = backup_dir_write(b->dir, &b->order, &writer, written, b);
    }
    if (rc < 0) {
        err_set(&err, -rc, "%s", err_text(rc));
        written(b, rc, &err);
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
    written(b, rc, &err);
}

void backups_write(struct backups *b, const struct backup_dir_order *order, bool plain)
{
    struct err err = {0};
    int rc;
    job_begin(b, order);
    if (plain)
        write_file(b, NULL);
    else if (ask(b) < 0)
        written(b, err_set(&err, E_NOMEM, "out of memory"), &err);
    else if ((rc = keys_client_backup(b->o.keys, sealed, b->asked)) < 0)
        sealed(b->asked, rc, NULL);
}

static void copied(void *ctx, int rc, const struct err *err)
{
    struct backups *b = ctx;
    backup_copy_free(b->copy);
    b->copy = NULL;
    job_end(b, &job_state(b)->copy, err, COPY_RETRY_MS, rc == -E_CORRUPT ? WRITE_RETRY_MAX_MS : COPY_RETRY_MAX_MS);
}

void backups_copy(struct backups *b, const struct backup_dir_order *order, const struct backup_entry *entry)
{
    struct err err = {0};
    job_begin(b, order);
    const struct backup_copy_options o = {b->o.api, b->dir, b->order, copied, b};
    const int rc = backup_copy_start(&o, entry, &b->copy, &err);
    if (rc < 0)
        copied(b, rc, &err);
}

/* After a failure, the next check brings the Backups back. */
static void disk_job_done(void *ctx, int rc, const struct err *err)
{
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_err("backups: %s", err->text);
    else
        again(ctx);
}

int backups_remove(struct backups *b, const struct backup_file *file)
{
    return backup_dir_remove(b->dir, file, disk_job_done, b);
}

static void check(void *ctx)
{
    struct backups *b = ctx;
    loop_timer_set(b->loop, &b->check, BACKUPS_CHECK_MS);
    b->check_due = backups_busy(b);
    const int rc = b->check_due ? 0 : backup_dir_check(b->dir, disk_job_done, b);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_err("cannot check the files of backups: %s", err_text(rc));
}

static void recheck(void *ctx, const char *file)
{
    struct backups *b = ctx;
    if (b->uploads && backup_dir_suspect(b->dir, file))
        check(b);
}

static bool owes_default(struct backups *b)
{
    return b->o.peers && store_leading(b->o.store) && default_backup_is_pending(b->o.store);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct backups *b = ctx;
    (void)a;
    (void)err;
    if (cstr_eq(key, DEFAULT_KEY))
        return owes_default(b) ? default_backup_reconcile(b->o.store, b->cache, p) : 0;
    return backups_reconcile(b, key, p);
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

static void certified(void *ctx, const struct keys_identity *id)
{
    struct backups *b = ctx;
    b->files.cert_pem = id->cert_pem;
    b->files.key_pem = id->key_pem;
    b->files.ca_pem = id->ca_pem;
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
        rc = volume_backups_new(&b->client, b->o.store, b->cache, &b->volumes);
    if (rc == 0)
        rc = controller_await(b->controller, b->cache);
    if (rc == 0)
        rc = cache_listen(b->cache, &handlers, b, &b->listener);
    if (rc == 0)
        check(b);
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
    b->opened_ms = loop_now_ms(loop);
    map_init(&b->states);
    loop_timer_init(&b->check, check, b);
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

const struct api_backup_files *backups_files(struct backups *b)
{
    b->files.disk = backup_dir_disk(b->dir);
    b->files.recheck = recheck;
    b->files.members = problem_reports_members;
    b->files.ctx = b;
    return &b->files;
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
    int rc = keys_client_identity(o->keys, KEYS_BACKUP_CLIENT, certified, b);
    if (rc == 0 && o->peers)
        rc = backup_transfers_new(b->loop, peers_transport(o->peers), &b->files, &b->files.transfers);
    if (b->files.transfers)
        peers_on_file_message(o->peers, backup_transfers_receive, b->files.transfers);
    if (rc < 0)
        log_err("backups cannot be copied from other members: %s", err_text(rc));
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
    loop_timer_cancel(b->loop, &b->check);
    backup_dir_stop(b->dir);
    backup_copy_free(b->copy);
    b->copy = NULL;
    uploads_free(b->uploads);
    b->uploads = NULL;
    volume_backups_free(b->volumes);
    b->volumes = NULL;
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
    if (b->files.transfers)
        peers_on_file_message(b->o.peers, NULL, NULL);
    backup_transfers_free(b->files.transfers);
    backup_dir_free(b->dir);
    map_done(&b->states, mem_free);
    buf_done(&b->keys);
    mem_free(b);
}
