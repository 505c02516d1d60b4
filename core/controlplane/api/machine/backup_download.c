/*
 * GET backups/NAME/content: the Backup's current file, or with ?file=NAME another that its status
 * lists.
 *
 *   open this node's copy -> compare it with the recorded digest -> send it
 *   if it is missing or differs: relay it from another member, unless ?local=true
 */
#include "controlplane/api/machine/backup_fetch.h"
#include "controlplane/api/machine/backups.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/backup/backup.h"
#include "lib/base/log.h"
#include "lib/codec/status_cause.h"

enum { PIECE_BYTES = 64 * 1024, UNSENT_BYTES = 512 * 1024, HEADER_BYTES = 1024 };

struct download {
    const struct json *entry; /* of status.files */
    bool needs_passphrase;    /* neither the Backup's owner nor the caller has chosen clear text */
    bool verified, responding;
    const struct disk *disk;
    struct disk_file *file;
    struct backup_fetch *fetch;
    uint64_t at;
    struct sha256 sum;
    struct buf out;
    struct loop_timer resume;
};

static void cancel(struct api_request *r)
{
    struct download *d = r->state;
    loop_timer_cancel(r->api->loop, &d->resume);
    if (d->file)
        d->disk->ops->close(d->disk->ctx, d->file);
    backup_fetch_free(d->fetch);
    buf_done(&d->out);
    r->on_cancel = r->on_drained = NULL;
}

static int read_start(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct str start = buf_str(ctx);
    const size_t left = at < start.n ? start.n - at : 0;
    *ret_n = n < left ? n : left;
    if (*ret_n)
        memcpy(p, start.p + at, *ret_n);
    return 0;
}

static bool has_passphrase(struct buf *start)
{
    const struct backup_source source = {read_start, start, "to download"};
    struct err err = {0};
    return backup_read(&source, STR(""), NULL, NULL, &err) == -E_UNAUTHORIZED;
}

/* Whether the caller can take more. */
static bool flush(struct api_request *r, bool last)
{
    struct download *d = r->state;
    if (!d->responding && d->needs_passphrase && !has_passphrase(&d->out)) {
        fail_status(r, 400, "BadRequest",
                    status_cause_details(&r->arena, STATUS_CAUSE_PLAIN_REQUIRED,
                                         "without backup.passphrase"),
                    "the file was written without backup.passphrase: request ?plain=true "
                    "to get it with unencrypted Secrets");
        return false;
    }
    if (!d->responding && !reply_head(r, 200, "application/octet-stream", -1))
        return false;
    d->responding = true;
    const int64_t unsent = buf_len(&d->out) ? r->ops->body(r->ctx, buf_str(&d->out)) : 0;
    buf_clear(&d->out);
    if (unsent < 0)
        request_gone(r);
    else if (last)
        request_end(r);
    return !r->ended && unsent <= UNSENT_BYTES;
}

static void give_up(struct api_request *r, const char *why)
{
    const struct download *d = r->state;
    const char *name = json_path_cstr(d->entry, "name");
    if (d->responding) {
        log_warn("the download of %s was aborted: %s", name, why);
        request_abort(r);
    } else {
        fail_status(r, 503, "ServiceUnavailable", NULL, "node %s has no intact copy of %s; %s",
                    r->api->node_name, name, why);
    }
}

/* ---- from another member ---- */

static void relay_data(void *ctx, struct str bytes)
{
    struct api_request *r = ctx;
    struct download *d = r->state;
    request_enter(r);
    buf_append_str(&d->out, bytes);
    if (d->out.failed)
        give_up(r, err_text(-E_NOMEM));
    else if (buf_len(&d->out) >= HEADER_BYTES && !flush(r, false) && !r->ended)
        backup_fetch_pause(d->fetch, true);
    request_leave(r);
}

static void relay_end(void *ctx, int rc, const struct err *err)
{
    struct api_request *r = ctx;
    request_enter(r);
    if (rc < 0)
        give_up(r, err->text);
    else
        flush(r, true);
    request_leave(r);
}

static void relay_drained(struct api_request *r)
{
    const struct download *d = r->state;
    backup_fetch_pause(d->fetch, false);
}

static void relay(struct api_request *r)
{
    static const struct backup_fetch_handlers handlers = {relay_data, relay_end};
    const struct api_backup_files *files = r->api->backups.files;
    struct download *d = r->state;
    struct err err = {0};
    if (files)
        files->recheck(files->ctx, json_path_cstr(d->entry, "name"));
    if (url_flag(&r->url, "local"))
        give_up(r, "omit ?local to get it from another node");
    else if (backup_fetch_start(r->api, r->url.name, d->entry, &handlers, r, &d->fetch, &err) < 0)
        give_up(r, err.text);
    else
        r->on_drained = relay_drained;
}

/* ---- from this node's disk ---- */

/* 1: more follows; 0: that was the last piece. */
static int read_piece(struct download *d)
{
    char *p = buf_reserve(&d->out, PIECE_BYTES);
    size_t n = 0;
    const int rc =
        p ? d->disk->ops->read(d->disk->ctx, d->file, d->at, p, PIECE_BYTES, &n) : -E_NOMEM;
    if (rc < 0)
        return rc;
    buf_commit(&d->out, n);
    d->at += n;
    return n == PIECE_BYTES;
}

/* 1: more follows; 0: the file has the recorded digest. */
static int verify_piece(struct download *d)
{
    uint8_t digest[SHA256_BYTES];
    char text[2 * SHA256_BYTES + 1];
    const int rc = read_piece(d);
    sha256_update(&d->sum, buf_str(&d->out).p, buf_len(&d->out));
    buf_clear(&d->out);
    if (rc)
        return rc;
    sha256_final(&d->sum, digest);
    hex_encode(text, digest, sizeof digest);
    d->at = 0;
    d->verified = str_is(json_path_str(d->entry, "sha256"), text);
    return d->verified ? 0 : -E_CORRUPT;
}

static void pump(struct api_request *r)
{
    struct download *d = r->state;
    int rc = d->verified ? 0 : verify_piece(d);
    if (rc > 0) {
        loop_timer_set(r->api->loop, &d->resume, 0);
        return;
    }
    while (rc >= 0 && (rc = read_piece(d)) >= 0 && flush(r, rc == 0))
        ;
    if (rc < 0 && d->responding)
        give_up(r, err_text(rc));
    else if (rc < 0)
        relay(r);
}

static void resume(void *ctx)
{
    api_request_drained(ctx);
}

static const struct json *find_entry(const struct json *status, struct str name)
{
    for (const struct json *f = json_first(json_get(status, "files")); f; f = f->next)
        if (name.n ? str_eq(json_path_str(f, "name"), name)
                   : str_eq(json_path_str(f, "time"), json_path_str(status, "time")))
            return f;
    return NULL;
}

static void begin(struct api_request *r, const struct json *spec, const struct json *entry)
{
    struct download *d = arena_zalloc(&r->arena, sizeof *d);
    if (!d || !(d->entry = json_clone(&r->arena, entry))) {
        fail_memory(r);
        return;
    }
    d->needs_passphrase = json_path_bool(spec, "encryptAtRest", false) &&
                          !json_path_bool(spec, "plain", false) && !url_flag(&r->url, "plain");
    d->verified = !json_get(entry, "sha256"); /* the caller still checks the file's own trailer */
    d->disk = r->api->backups.files ? r->api->backups.files->disk : NULL;
    sha256_init(&d->sum);
    buf_init(&d->out, LIMIT_BODY_BYTES);
    loop_timer_init(&d->resume, resume, r);
    r->state = d;
    r->on_cancel = cancel;
    r->on_drained = pump;
    if (d->disk &&
        d->disk->ops->open(d->disk->ctx, json_path_cstr(entry, "name"), false, &d->file) == 0)
        pump(r);
    else
        relay(r);
}

void backup_download(struct api_request *r)
{
    const struct json *backup =
        object_load(r->api, &r->work, MACHINE_GROUP, "backups", STR(""), r->url.name, NULL);
    const struct json *entry = find_entry(json_get(backup, "status"), url_param(&r->url, "file"));
    const char *message = json_path_cstr(backup, "status.message");
    if (!backup)
        fail_not_found(r, resource_main(r->resource), r->url.name);
    else if (!entry && message[0] && !url_param(&r->url, "file").n)
        fail_status(r, 404, "NotFound", NULL, "backup \"" STR_FMT "\" has no file: %s",
                    STR_ARG(r->url.name), message);
    else if (!entry)
        fail_status(r, 404, "NotFound", NULL,
                    "backup \"" STR_FMT "\" has no such file (yet): see keelson backup list",
                    STR_ARG(r->url.name));
    else
        begin(r, json_get(backup, "spec"), entry);
}
