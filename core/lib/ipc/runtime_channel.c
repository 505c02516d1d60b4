/* See runtime_channel.h. */
#include "lib/ipc/runtime_channel.h"

#include "lib/base/field.h"
#include "lib/ipc/runtime_msg.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { INLINE_MAX = LIMIT_IMSG_BYTES - 64, HEADER = 8 };

struct parked {
    struct list link;
    uint16_t type;
    uint32_t id;
    char *body;
    size_t n;
    int fds[LIMIT_IMSG_FDS];
    unsigned fd_count;
};

static void free_parked(struct parked *p)
{
    list_remove(&p->link);
    for (unsigned i = 0; i < p->fd_count; i++)
        fd_close(p->fds[i]);
    mem_free(p->body);
    mem_free(p);
}

/* ---- receiving ---- */

/* Into our own memory before anything is looked at: the sender may still write to it. */
static int load_bulk(struct runtime_channel *c, struct imsg_in *m, uint64_t size)
{
    int fd = imsg_take_fd(m);
    int rc = fd >= 0 && size <= RUNTIME_BODY_MAX ? 0 : -E_SYNTAX;
    buf_clear(&c->bulk);
    if (rc == 0 && size) {
        char *p = buf_reserve(&c->bulk, size);
        if (p && fd_read_at(fd, 0, p, size) == (ssize_t)size)
            buf_commit(&c->bulk, size);
        else
            rc = p ? -E_SYNTAX : -E_NOMEM;
    }
    fd_close(fd);
    m->fields = buf_str(&c->bulk);
    return rc;
}

static void drop(struct runtime_channel *c)
{
    struct parked *p;
    role_link_free(c->link);
    c->link = NULL;
    while ((p = LIST_FIRST(&c->waiting, struct parked, link)))
        free_parked(p);
}

static void on_closed(void *ctx, int rc)
{
    struct runtime_channel *c = ctx;
    (void)rc;
    drop(c);
    c->closed(c->ctx);
}

static void on_message(void *ctx, struct imsg_in *m)
{
    struct runtime_channel *c = ctx;
    uint64_t size;
    if (!imsg_get_u64(m, RT_BULK, &size)) {
        c->message(c->ctx, m);
        return;
    }
    if (!m->fd_count) { /* its whole content is lost */
        on_closed(c, -E_LIMIT);
        return;
    }
    if (load_bulk(c, m, size) == 0 && field_all_whole(m->fields))
        c->message(c->ctx, m);
    buf_done(&c->bulk); /* large ones are rare: do not keep the memory */
}

/* ---- sending ---- */

static int send_now(struct runtime_channel *c, uint16_t type, uint32_t id, struct str body, const int *fds,
                    unsigned fd_count)
{
    struct imsg_out m;
    int memory = -1, rc;
    imsg_begin(&m, c->buffer, LIMIT_IMSG_BYTES, type, id);
    if (body.n > INLINE_MAX) {
        if ((rc = file_memory("message", body, &memory, NULL)) < 0)
            return rc;
        imsg_put_u64(&m, RT_BULK, body.n);
        imsg_put_fd(&m, memory);
    } else if (body.n) { /* the body is laid out as the fields of a message are */
        memcpy(m.p + m.n, body.p, body.n);
        m.n += body.n;
    }
    for (unsigned i = 0; i < fd_count; i++)
        imsg_put_fd(&m, fds[i]);
    rc = role_link_send(c->link, &m);
    fd_close(memory);
    return rc;
}

static int park(struct runtime_channel *c, uint16_t type, uint32_t id, struct str body, const int *fds, unsigned n)
{
    struct parked *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    *p = (struct parked){.type = type, .id = id, .n = body.n};
    list_push_back(&c->waiting, &p->link);
    p->body = mem_dup(body.n ? body.p : "", body.n ? body.n : 1);
    for (unsigned i = 0; p->body && i < n; i++) {
        if (fd_duplicate(fds[i], &p->fds[i]) < 0)
            break;
        p->fd_count++;
    }
    if (p->body && p->fd_count == n)
        return 0;
    free_parked(p);
    return -E_LIMIT;
}

/* The link tells of room only when it has queued something itself: an empty message that the peer
 * ignores serves. */
static int wait_for_room(struct runtime_channel *c)
{
    struct imsg_out m;
    imsg_begin(&m, c->buffer, LIMIT_IMSG_BYTES, RUNTIME_NOTHING, 0);
    return role_link_queued(c->link) ? 0 : role_link_send(c->link, &m);
}

static void on_drained(void *ctx)
{
    struct runtime_channel *c = ctx;
    struct parked *p;
    while (c->link && (p = LIST_FIRST(&c->waiting, struct parked, link))) {
        if (send_now(c, p->type, p->id, str_make(p->body, p->n), p->fds, p->fd_count) == -E_AGAIN) {
            (void)wait_for_room(c); /* a link that fails reports it */
            return;
        }
        free_parked(p);
    }
}

int runtime_channel_send(struct runtime_channel *c, uint16_t type, uint32_t id, const struct buf *body,
                         const int *fds, unsigned fd_count)
{
    if (!c->link)
        return -E_UNAVAILABLE;
    if (body->failed || fd_count >= LIMIT_IMSG_FDS)
        return -E_TOO_LARGE;
    if (!list_empty(&c->waiting)) /* the exit of an exec must not overtake its descriptors */
        return park(c, type, id, buf_str(body), fds, fd_count);
    int rc = send_now(c, type, id, buf_str(body), fds, fd_count);
    if (rc != -E_AGAIN)
        return rc;
    rc = park(c, type, id, buf_str(body), fds, fd_count);
    return rc == 0 ? wait_for_room(c) : rc;
}

/* ---- life ---- */

int runtime_channel_init(struct runtime_channel *c, struct loop *loop, void (*message)(void *, struct imsg_in *),
                         void (*closed)(void *), void *ctx)
{
    *c = (struct runtime_channel){.loop = loop, .message = message, .closed = closed, .ctx = ctx,
                                  .buffer = mem_alloc(LIMIT_IMSG_BYTES)};
    list_init(&c->waiting);
    buf_init(&c->bulk, RUNTIME_BODY_MAX);
    return c->buffer ? 0 : -E_NOMEM;
}

void runtime_channel_done(struct runtime_channel *c)
{
    drop(c);
    buf_done(&c->bulk);
    mem_free(c->buffer);
}

int runtime_channel_attach(struct runtime_channel *c, int fd)
{
    static const struct role_link_handlers handlers = {on_message, on_closed, on_drained};
    struct role_link *link;
    int rc = role_link_new(c->loop, fd, &handlers, c, &link);
    if (rc < 0)
        return rc;
    drop(c);
    c->link = link;
    return 0;
}
