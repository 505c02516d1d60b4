/* See copy.h. One buffer fills from the network while the directory's thread writes the other. */
#include "controlplane/backup/copy.h"

#include "controlplane/api/machine/backup_fetch.h"
#include "controlplane/backup/sealed_backups.h"
#include "lib/base/mem.h"

enum { PIECE_BYTES = 1024 * 1024, BUFFER_BYTES = 4 * PIECE_BYTES };

struct backup_copy {
    struct backup_copy_options o;
    struct backup_fetch *fetch; /* NULL: it has ended */
    struct backup_dir_piece piece;
    struct buf received, writing;
    struct err failure;
};

static void advance(struct backup_copy *c);

static void written(void *ctx, int rc, const struct err *err)
{
    struct backup_copy *c = ctx;
    const struct err why = c->failure.code ? c->failure : *err;
    c->piece.at += c->piece.bytes.n;
    if (rc < 0 || c->piece.last)
        c->o.done(c->o.ctx, -why.code, &why);
    else
        advance(c);
}

/* After a failed download, the last piece leaves an incomplete file, which the directory drops. */
static void advance(struct backup_copy *c)
{
    const bool full = buf_len(&c->received) >= PIECE_BYTES, busy = backup_dir_busy(c->o.dir);
    if (c->fetch)
        backup_fetch_pause(c->fetch, full && busy);
    if (busy || (c->fetch && !full))
        return;
    const struct buf spare = c->writing;
    c->writing = c->received;
    c->received = spare;
    buf_clear(&c->received);
    c->piece.bytes = buf_str(&c->writing);
    c->piece.last = !c->fetch;
    if (!c->piece.at && c->o.order.no_clear_text && !sealed_backups_has_passphrase(c->piece.bytes))
        c->o.order.encrypt_at_rest = true;
    const int rc = backup_dir_append(c->o.dir, &c->o.order, &c->piece, written, c);
    struct err err = {0};
    if (rc < 0)
        c->o.done(c->o.ctx, err_set(&err, -rc, "%s", err_text(rc)), &err);
}

static void on_end(void *ctx, int rc, const struct err *err)
{
    struct backup_copy *c = ctx;
    if (rc < 0)
        c->failure = *err;
    backup_fetch_free(c->fetch);
    c->fetch = NULL;
    advance(c);
}

static void on_data(void *ctx, struct str bytes)
{
    struct backup_copy *c = ctx;
    struct err err = {0};
    buf_append_str(&c->received, bytes);
    if (c->received.failed)
        on_end(c, err_set(&err, E_NOMEM, "out of memory"), &err);
    else
        advance(c);
}

int backup_copy_start(const struct backup_copy_options *o, const struct backup_entry *entry,
                      struct backup_copy **ret_copy, struct err *err)
{
    static const struct backup_fetch_handlers handlers = {on_data, on_end};
    struct backup_copy *c = mem_alloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    *c = (struct backup_copy){.o = *o, .piece.expected = entry->file};
    buf_init(&c->received, BUFFER_BYTES);
    buf_init(&c->writing, BUFFER_BYTES);
    const int rc =
        backup_fetch_start(o->api, o->order.backup, entry->json, &handlers, c, &c->fetch, err);
    if (rc < 0)
        backup_copy_free(c);
    else
        *ret_copy = c;
    return rc;
}

void backup_copy_free(struct backup_copy *c)
{
    if (!c)
        return;
    backup_fetch_free(c->fetch);
    buf_done(&c->received);
    buf_done(&c->writing);
    mem_free(c);
}
