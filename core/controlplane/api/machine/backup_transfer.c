/* See backup_transfer.h. */
#include "controlplane/api/machine/backup_transfer.h"

#include "controlplane/store/disk/format.h"
#include "controlplane/store/peers/peers.h"
#include "lib/base/list.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/disk.h"

enum type { READ, PIECE };
enum {
    HEAD_BYTES = 20,
    NAME_BYTES = 128,
    PIECE_BYTES = 128 * 1024, /* Raft's messages wait behind it */
    RESPONSE_MS = 10 * 1000,
};

struct message {
    enum type type;
    int rc;
    uint64_t transfer, offset;
    struct str payload;
};

struct backup_transfers {
    struct loop *loop;
    struct store_transport links;
    const struct api_backup_files *files;
    struct list running;
    uint64_t next_id;
};

struct backup_transfer {
    struct backup_transfers *all;
    struct list link;
    const struct backup_fetch_handlers *handlers;
    void *ctx;
    const struct json *file;
    uint64_t id, member, offset;
    struct sha256 sum;
    enum { IDLE, WAITING, COMPLETE } state;
    bool paused;
    struct loop_timer timer; /* the next step, or while it is WAITING the deadline */
};

static void send_message(struct backup_transfers *all, uint64_t to, const struct message *m)
{
    char head[HEAD_BYTES] = {PEERS_FILE_MESSAGE, (char)m->type};
    put_u16(head + 2, (uint16_t)-m->rc);
    put_u64(head + 4, m->transfer);
    put_u64(head + 12, m->offset);
    all->links.ops->send(all->links.ctx, to,
                         (struct str[]){str_make(head, sizeof head), m->payload}, 2);
}

/* ---- the holder ---- */

static int read_piece(const struct api_backup_files *files, const struct message *request,
                      char *piece, size_t *ret_size)
{
    const struct disk *d = files->disk;
    struct disk_file *file;
    char name[NAME_BYTES];
    if (!str_copy(name, sizeof name, request->payload) || strchr(name, '/'))
        return -E_INVALID;
    if (!request->offset)
        files->recheck(files->ctx, name);
    int rc = d->ops->open(d->ctx, name, false, &file);
    if (rc < 0)
        return rc;
    rc = d->ops->read(d->ctx, file, request->offset, piece, PIECE_BYTES, ret_size);
    d->ops->close(d->ctx, file);
    return rc;
}

static void serve(struct backup_transfers *all, uint64_t from, const struct message *request)
{
    CLEANUP_FREE char *piece = mem_alloc(PIECE_BYTES);
    size_t size = 0;
    const int rc = piece ? read_piece(all->files, request, piece, &size) : -E_NOMEM;
    send_message(all, from,
                 &(struct message){PIECE, rc, request->transfer, request->offset,
                                   rc < 0 ? STR("") : str_make(piece, size)});
}

/* ---- the reader ---- */

static void end(struct backup_transfer *t, int rc, const char *why)
{
    struct err err = {0};
    if (rc < 0)
        err_set(&err, -rc, "%s", why);
    loop_timer_cancel(t->all->loop, &t->timer);
    t->handlers->end(t->ctx, rc, &err);
}

static bool has_recorded_digest(struct backup_transfer *t)
{
    uint8_t digest[SHA256_BYTES];
    char text[2 * SHA256_BYTES + 1];
    sha256_final(&t->sum, digest);
    hex_encode(text, digest, sizeof digest);
    return !json_get(t->file, "sha256") || str_is(json_path_str(t->file, "sha256"), text);
}

static void step(void *ctx)
{
    struct backup_transfer *t = ctx;
    if (t->state == WAITING) {
        end(t, -E_UNAVAILABLE, "no response");
    } else if (t->state == COMPLETE) {
        end(t, has_recorded_digest(t) ? 0 : -E_CORRUPT, "its copy has a wrong digest");
    } else if (!t->paused) {
        t->state = WAITING;
        loop_timer_set(t->all->loop, &t->timer, RESPONSE_MS);
        send_message(t->all, t->member,
                     &(struct message){READ, 0, t->id, t->offset, json_path_str(t->file, "name")});
    }
}

/* The handlers come last, because they may free the transfer. */
static void take_piece(struct backup_transfer *t, const struct message *m)
{
    if (m->rc < 0) {
        end(t, -E_UNAVAILABLE,
            m->rc == -E_NOT_FOUND ? "it has no copy" : "it cannot read its copy");
        return;
    }
    sha256_update(&t->sum, m->payload.p, m->payload.n);
    t->offset += m->payload.n;
    t->state = m->payload.n < PIECE_BYTES ? COMPLETE : IDLE;
    loop_timer_set(t->all->loop, &t->timer, 0);
    t->handlers->data(t->ctx, m->payload);
}

void backup_transfers_receive(void *ctx, uint64_t from, struct str bytes)
{
    struct backup_transfers *all = ctx;
    struct backup_transfer *t;
    if (bytes.n < HEAD_BYTES || bytes.n > HEAD_BYTES + PIECE_BYTES)
        return;
    const struct message m = {(enum type)bytes.p[1], -(int)get_u16(bytes.p + 2),
                              get_u64(bytes.p + 4), get_u64(bytes.p + 12),
                              str_make(bytes.p + HEAD_BYTES, bytes.n - HEAD_BYTES)};
    if (m.type == READ)
        serve(all, from, &m);
    LIST_EACH (t, &all->running, link)
        if (m.type == PIECE && t->id == m.transfer && t->member == from && t->state == WAITING &&
            t->offset == m.offset) {
            take_piece(t, &m);
            return;
        }
}

int backup_transfer_start(struct backup_transfers *all, uint64_t member, const struct json *file,
                          const struct backup_fetch_handlers *h, void *ctx,
                          struct backup_transfer **ret_transfer)
{
    struct backup_transfer *t = mem_alloc(sizeof *t);
    if (!t)
        return -E_NOMEM;
    *t = (struct backup_transfer){.all = all,
                                  .handlers = h,
                                  .ctx = ctx,
                                  .file = file,
                                  .id = all->next_id++,
                                  .member = member};
    sha256_init(&t->sum);
    list_push_back(&all->running, &t->link);
    loop_timer_init(&t->timer, step, t);
    loop_timer_set(all->loop, &t->timer, 0);
    *ret_transfer = t;
    return 0;
}

void backup_transfer_pause(struct backup_transfer *t, bool paused)
{
    t->paused = paused;
    if (!paused && t->state == IDLE)
        loop_timer_set(t->all->loop, &t->timer, 0);
}

void backup_transfer_free(struct backup_transfer *t)
{
    if (!t)
        return;
    loop_timer_cancel(t->all->loop, &t->timer);
    list_remove(&t->link);
    mem_free(t);
}

int backup_transfers_new(struct loop *loop, struct store_transport links,
                         const struct api_backup_files *files,
                         struct backup_transfers **ret_transfers)
{
    struct backup_transfers *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    *all = (struct backup_transfers){.loop = loop, .links = links, .files = files};
    list_init(&all->running);
    crypto_random(&all->next_id, sizeof all->next_id); /* a piece may be for the former process */
    *ret_transfers = all;
    return 0;
}

void backup_transfers_free(struct backup_transfers *all)
{
    mem_free(all);
}
