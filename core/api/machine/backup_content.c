/*
 * GET backups/NAME/content: the bytes of the newest file that was written for that Backup, or with
 * ?file=NAME of another that its status lists, from this node's copy. GET backups/now/content: of this moment, made while
 * it is sent from a snapshot, so that the cluster works on and nothing is written.
 *
 *   now: store_read (what was acknowledged before is in it) -> seal from keys -> snapshot -> pieces
 *   file: open -> pieces
 *
 * Without a passphrase to seal with, what holds every Secret is given only to who asks for that:
 * ?plain=true. A Backup's spec.plain has asked for it already.
 */
#include <stdio.h>

#include "api/machine/machine.h"
#include "api/reply.h"
#include "api/server.h"
#include "api/status.h"
#include "base/log.h"
#include "base/version.h"
#include "store/backup/backup.h"
#include "store/format.h"

enum {
    OUT_MOST = 4 * 1024 * 1024, /* a piece with the largest value */
    UNSENT_BYTES = 512 * 1024,  /* of one caller: then it waits */
    FILE_PIECE = 64 * 1024,
};

struct content {
    struct api_request *r; /* NULL: gone, while an answer is awaited */
    bool waits;            /* for store or keys */
    bool writing;          /* writer is begun */
    struct backup_writer writer;
    struct disk *disk;
    struct disk_file *file;
    uint64_t at;
    struct buf out, keys;
    struct loop_timer resume;
};

static void content_free(struct content *c)
{
    if (c->writing)
        backup_writer_done(&c->writer);
    if (c->file)
        c->disk->ops->close(c->disk->ctx, c->file);
    buf_done(&c->out);
    buf_done(&c->keys);
    mem_free(c);
}

static void cancel(struct api_request *r)
{
    struct content *c = r->state;
    r->state = NULL;
    loop_timer_cancel(r->api->loop, &c->resume);
    c->r = NULL;
    if (!c->waits)
        content_free(c);
}

static void resume(void *ctx)
{
    struct content *c = ctx;
    api_request_drained(c->r);
}

static struct content *content_new(struct api_request *r)
{
    struct content *c = mem_zalloc(sizeof *c);
    if (!c)
        return NULL;
    c->r = r;
    buf_init(&c->out, OUT_MOST);
    buf_init(&c->keys, BACKUP_KEYS_MOST);
    loop_timer_init(&c->resume, resume, c);
    r->state = c;
    r->on_cancel = cancel;
    return c;
}

/* ---- the pieces ---- */

/* 1 more, 0 the last, negative: it cannot be gone on with. */
static int next_piece(struct content *c)
{
    size_t got = 0;
    if (c->writing)
        return backup_writer_next(&c->writer, &c->out);
    char *p = buf_reserve(&c->out, FILE_PIECE);
    if (!p)
        return -E_NOMEM;
    int rc = c->disk->ops->read(c->disk->ctx, c->file, c->at, p, FILE_PIECE, &got);
    if (rc < 0)
        return rc;
    buf_commit(&c->out, got);
    c->at += got;
    return got == FILE_PIECE;
}

/* What is cut off has no trailer, so that nobody takes it for a backup; and the connection breaks. */
static void pump(struct api_request *r)
{
    struct content *c = r->state;
    while (!r->ended) {
        if (c->writing && store_snapshot_expired(c->writer.snapshot)) {
            paced_abort(r, "too many objects changed during the download; use a faster connection");
            return;
        }
        int rc = next_piece(c);
        if (rc < 0) {
            log_warn("backup aborted: %s", err_text(rc));
            request_abort(r);
            return;
        }
        int64_t waiting = r->ops->body(r->ctx, buf_str(&c->out));
        buf_clear(&c->out);
        if (waiting < 0) {
            request_gone(r);
        } else if (rc == 0) {
            request_end(r);
        } else if (waiting > UNSENT_BYTES) {
            return;
        } else if (c->writing) { /* compressed pieces may never fill the window */
            loop_timer_set(r->api->loop, &c->resume, 0);
            return;
        }
    }
}

static void send_pieces(struct api_request *r)
{
    r->on_drained = pump;
    if (reply_head(r, 200, "application/octet-stream", -1))
        pump(r);
}

/* ---- of this moment ---- */

int api_backup_begin(struct api *api, const struct backup_seal *seal, struct backup_writer *ret_writer)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *ns = object_load(api, &a, "", "namespaces", STR(""), STR("kube-system"), NULL);
    struct backup_options o = {.time_s = api_now_us(api) / 1000000,
                               .cluster = json_path_str(ns, "metadata.uid"),
                               .program = str_of(arena_printf(&a, "keelson %s", keelson_version)),
                               .seal = seal,
                               .compress = store_format(api->store) >= BACKUP_COMPRESSED_FORMAT};
    int rc = store_snapshot_take(api->store, &o.snapshot);
    if (rc == 0) {
        rc = backup_writer_init(ret_writer, &o);
        store_snapshot_release(o.snapshot);
    }
    return rc;
}

static void stream_now(struct content *c, const struct backup_seal *seal)
{
    struct api_request *r = c->r;
    struct backup_seal own = {0};
    if (seal) { /* its keys are needed until the end */
        own = *seal;
        buf_append_str(&c->keys, seal->keys);
        own.keys = buf_str(&c->keys);
    }
    int rc = c->keys.failed ? -E_NOMEM : api_backup_begin(r->api, seal ? &own : NULL, &c->writer);
    mem_wipe(&own, sizeof own);
    if (rc < 0) {
        fail_code(r, rc, NULL);
        return;
    }
    c->writing = true;
    store_snapshot_hold(r->api->store, c->writer.snapshot, STR(""));
    send_pieces(r);
}

static void sealed(void *arg, int rc, const struct backup_seal *seal)
{
    struct content *c = arg;
    struct api_request *r = c->r;
    c->waits = false;
    if (!r) {
        content_free(c);
        return;
    }
    request_enter(r);
    if (rc == -E_NOT_FOUND)
        fail_bad_request(r, "no passphrase to encrypt the backup with: set backup.passphrase in keelson.yaml, or "
                            "request ?plain=true for a backup with unencrypted Secrets and without the cluster's "
                            "keys");
    else if (rc < 0)
        fail_code(r, rc, "cannot get the backup encryption key");
    else
        stream_now(c, seal);
    request_leave(r);
}

static void may_read(void *arg, int rc)
{
    struct content *c = arg;
    struct api_request *r = c->r;
    c->waits = false;
    if (!r) {
        content_free(c);
        return;
    }
    request_enter(r);
    if (rc < 0) {
        fail_code(r, rc, "the state could not be confirmed by a quorum of the control plane");
    } else if (url_flag(&r->url, "plain")) {
        stream_now(c, NULL);
    } else if (!r->api->backups.seal) {
        sealed(c, -E_NOT_FOUND, NULL);
    } else {
        c->waits = true;
        rc = r->api->backups.seal(r->api->backups.ctx, sealed, c);
        if (rc < 0)
            sealed(c, rc, NULL);
    }
    request_leave(r);
}

static void begin_now(struct content *c)
{
    struct api_request *r = c->r;
    c->waits = true;
    request_enter(r);
    int rc = store_read(r->api->store, may_read, c);
    if (rc < 0)
        may_read(c, rc);
    request_leave(r);
}

/* ---- files ---- */

static bool listed(const struct json *backup, struct str file)
{
    for (const struct json *f = json_first(json_path(backup, "status.files")); f; f = f->next)
        if (str_eq(json_path_str(f, "name"), file))
            return true;
    return false;
}

static int read_file(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    struct content *c = ctx;
    return c->disk->ops->read(c->disk->ctx, c->file, at, p, n, ret_n);
}

static int stop_if_plain(void *ctx, const struct backup_info *info, struct err *err)
{
    (void)ctx;
    (void)err;
    return info->sealed ? 0 : -E_EOF;
}

/* Its owner has not chosen clear text, so the caller must. */
static bool needs_consent(struct content *c, const struct json *backup)
{
    const struct backup_source source = {read_file, c, "to download"};
    struct err err = {0};
    return json_path_bool(backup, "spec.encryptAtRest", false) && !json_path_bool(backup, "spec.plain", false) &&
           !url_flag(&c->r->url, "plain") &&
           backup_read(&source, STR(""), &(struct backup_visitor){.header = stop_if_plain}, NULL, &err) != -E_UNAUTHORIZED;
}

/* The newest comes first. */
static void begin_file(struct content *c)
{
    struct api_request *r = c->r;
    const struct json *b = object_load(r->api, &r->work, MACHINE_GROUP, "backups", STR(""), r->url.name, NULL);
    struct str file = url_param(&r->url, "file");
    struct str node = json_path_str(b, "status.node");
    if (!b) {
        fail_not_found(r, resource_main(r->resource), r->url.name);
        return;
    }
    if (!file.n)
        file = json_path_str(json_first(json_path(b, "status.files")), "name");
    if (!file.n && json_path_str(b, "status.message").n) {
        fail_status(r, 404, "NotFound", NULL, "backup \"" STR_FMT "\" has no file: %s", STR_ARG(r->url.name),
                    json_path_cstr(b, "status.message"));
        return;
    }
    if (!file.n || !listed(b, file)) {
        fail_status(r, 404, "NotFound", NULL, "backup \"" STR_FMT "\" has no such file (yet): see its status",
                    STR_ARG(r->url.name));
        return;
    }
    const char *name = arena_strndup(&r->arena, file.p, file.n);
    c->disk = r->api->backups.disk;
    int rc = !c->disk ? -E_NOT_FOUND : name ? c->disk->ops->open(c->disk->ctx, name, false, &c->file) : -E_NOMEM;
    if (rc == -E_NOT_FOUND) /* this node was not there then, or not able to */
        fail_status(r, 503, "ServiceUnavailable", NULL,
                    "the file is not on this node but on node \"" STR_FMT "\": send the request to its API server", STR_ARG(node));
    else if (rc < 0)
        fail_code(r, rc, NULL);
    else if (needs_consent(c, b))
        fail_bad_request(r, "the file was written without backup.passphrase: request ?plain=true to get it with "
                            "unencrypted Secrets");
    else
        send_pieces(r);
}

void backup_content(struct api_request *r)
{
    struct content *c = content_new(r);
    if (!c)
        fail_memory(r);
    else if (str_is(r->url.name, "now"))
        begin_now(c);
    else
        begin_file(c);
}
