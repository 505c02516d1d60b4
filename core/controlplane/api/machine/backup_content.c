/*
 * GET backups/now/content: a backup of this moment, made while it is sent from a snapshot, so that the cluster works
 * on and nothing is written. Other names are files: see backup_download.c.
 *
 *   store_read (what was acknowledged before is in it) -> seal from keys -> snapshot -> pieces
 *
 * Without a passphrase to seal with, what holds every Secret is given only to who asks for that:
 * ?plain=true.
 */
#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "controlplane/api/machine/backups.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/log.h"
#include "lib/base/version.h"
#include "controlplane/store/backup/backup.h"
#include "controlplane/store/backup/volume_jobs.h"
#include "controlplane/store/format.h"
#include "lib/codec/status_cause.h"

enum {
    OUT_MOST = 4 * 1024 * 1024, /* a piece with the largest value */
    UNSENT_BYTES = 512 * 1024,  /* of one caller: then it waits */
};

struct content {
    struct api_request *r; /* NULL: gone, while an answer is awaited */
    bool waits;            /* for store or keys */
    bool writing;          /* writer is begun */
    struct backup_writer writer;
    struct buf out, keys;
    struct loop_timer resume;
};

static void content_free(struct content *c)
{
    if (c->writing)
        backup_writer_done(&c->writer);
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

/* What is cut off has no trailer, so that nobody takes it for a backup; and the connection breaks. */
static void pump(struct api_request *r)
{
    struct content *c = r->state;
    if (store_snapshot_expired(c->writer.snapshot)) {
        paced_abort(r, "too many objects changed during the download; use a faster connection");
        return;
    }
    int rc = backup_writer_next(&c->writer, &c->out);
    if (rc < 0) {
        log_warn("backup aborted: %s", err_text(rc));
        request_abort(r);
        return;
    }
    int64_t waiting = r->ops->body(r->ctx, buf_str(&c->out));
    buf_clear(&c->out);
    if (waiting < 0)
        request_gone(r);
    else if (rc == 0)
        request_end(r);
    else if (waiting <= UNSENT_BYTES) /* compressed pieces may never fill the window */
        loop_timer_set(r->api->loop, &c->resume, 0);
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
                               .compress = format_allows(store_format(api->store), GATE_COMPRESSED_BACKUPS)};
    const struct store_value *id = store_get(api->store, STR(BACKUP_CLUSTER_ID_KEY));
    if (id && store_has_volume_jobs(api->store)) /* or no VolumeRestore could name it */
        str_shorten(o.origin.cluster_id, sizeof o.origin.cluster_id, store_value_bytes(id));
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
        fail_status(r, 400, "BadRequest", status_cause_details(&r->arena, STATUS_CAUSE_PLAIN_REQUIRED, "no passphrase"),
                    "no passphrase to encrypt the backup with: set backup.passphrase in keelson.yaml, or "
                    "request ?plain=true for a backup with unencrypted Secrets and without the cluster's keys");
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

void backup_content(struct api_request *r)
{
    if (!str_is(r->url.name, "now"))
        backup_download(r);
    else if (content_new(r))
        begin_now(r->state);
    else
        fail_memory(r);
}
