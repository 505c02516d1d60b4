/*
 * See role_link.h. The queue holds whole messages, each as a field of a BATCH: tag, 32-bit length,
 * bytes. What one turn of the loop sends leaves together, from a task, as one BATCH: a system call
 * and a wake-up of the peer for all of it.
 */
#include "lib/ipc/role_link.h"

#include "lib/base/assert.h"
#include "lib/base/field.h"
#include "lib/ipc/imsg_tail.h"
#include "lib/ipc/imsg_lossy.h"
#include "lib/port/fd.h"

enum { QUEUE_MAX = 64 * 1024 * 1024, SMALL_BATCH = 4096 };
/* The turn ends with the batch that reaches either, so that what the handlers have written leaves before more
 * piles up. The disk then commits the first requests of a burst while the next are handled. */
enum { MESSAGES_A_TURN = 48, BYTES_A_TURN = 96 * 1024 };
enum { SINGLE_READS = 15 }; /* turns with one read each, after a second read has found nothing */
enum { LAST_MESSAGES_MAX = 4096 }; /* more than a socket holds; a peer that only stopped reading could go on */
enum { COPIED_BYTES = 8 * 1024 }; /* copying a message of this size costs less than a system call */
/* From SEND_NOW queued bytes on nothing waits for the end of the turn. */
enum { BATCH = 0xffff, BATCH_TAG = 1, BATCH_HEADER = 8, SEND_NOW = LIMIT_IMSG_BYTES / 2 };

struct role_link {
    struct loop *loop;
    struct loop_fd fd;
    const struct role_link_handlers *handlers;
    void *ctx;
    struct buf queue;
    struct loop_task broken, send;
    unsigned char *buffer;
    bool inside, freed, dead;
    bool saves_reads;
    unsigned single_reads; /* that are left */
    bool queued; /* something was, and `drained` has not told yet that it has gone */
    int rc;
};

static void destroy(struct role_link *k)
{
    ASSERT(!k->inside);
    mem_free(k->buffer);
    mem_free(k);
}

void role_link_free(struct role_link *k)
{
    if (!k || k->freed)
        return;
    int fd = k->fd.fd;
    k->freed = true;
    loop_fd_remove(k->loop, &k->fd);
    loop_task_cancel(&k->broken);
    loop_task_cancel(&k->send);
    fd_close(fd);
    buf_done(&k->queue);
    if (!k->inside)
        destroy(k);
}

static int fail(struct role_link *k, int rc)
{
    if (!k->dead) {
        k->dead = true;
        k->rc = rc;
        loop_fd_set(k->loop, &k->fd, 0);
        loop_task_cancel(&k->send);
        loop_defer(k->loop, &k->broken);
    }
    return rc;
}

/* Sends the front of the queue as one message. */
static int send_front(struct role_link *k)
{
    struct str all = buf_str(&k->queue);
    struct imsg_out m;
    size_t taken = 0, count = 0;
    for (; taken < all.n; count++) {
        size_t size = get_le(all.p + taken + 1, 4);
        if (count && BATCH_HEADER + taken + FIELD_HEAD + size > LIMIT_IMSG_BYTES)
            break;
        taken += FIELD_HEAD + size;
    }
    ASSERT(count > 0 && taken <= all.n);
    unsigned char head[BATCH_HEADER];
    imsg_begin(&m, head, sizeof head, BATCH, 0);
    const size_t skipped = count == 1 ? FIELD_HEAD : 0; /* one alone may be too large for a batch */
    m.n = count == 1 ? 0 : m.n;
    int rc = imsg_send_with_tail(k->fd.fd, &m, str_make(all.p + skipped, taken - skipped));
    if (rc == 0)
        buf_consume(&k->queue, taken);
    return rc;
}

/* Sends what is queued. -E_AGAIN: the kernel has no room, the loop tells when it has. */
static int push(struct role_link *k)
{
    while (buf_len(&k->queue)) {
        int rc = send_front(k);
        if (rc == -E_AGAIN)
            loop_fd_set(k->loop, &k->fd, POLL_IN | POLL_OUT);
        if (rc < 0)
            return rc == -E_AGAIN ? rc : fail(k, rc);
    }
    buf_done(&k->queue);
    return 0;
}

static void flush(struct role_link *k)
{
    if (push(k) < 0)
        return;
    loop_fd_set(k->loop, &k->fd, POLL_IN);
    if (k->queued && k->handlers->drained) {
        k->queued = false;
        k->handlers->drained(k->ctx);
    }
}

static bool is_readable(const struct role_link *k)
{
    return !k->freed && (!k->dead || k->rc == -E_CLOSED);
}

/* Returns the number of messages. */
static size_t deliver(struct role_link *k, struct imsg_in *m)
{
    struct imsg_cursor at = {0};
    struct str bytes;
    size_t count = 0;
    uint8_t tag;
    if (m->type != BATCH) {
        k->handlers->message(k->ctx, m);
        return 1;
    }
    for (; is_readable(k) && imsg_next(m, &at, &tag, &bytes); count++) {
        struct imsg_in one = {0};
        if (tag != BATCH_TAG || imsg_parse(&one, bytes.p, bytes.n) < 0 || one.type == BATCH) {
            fail(k, -E_SYNTAX);
            break;
        }
        k->handlers->message(k->ctx, &one);
    }
    return count ? count : 1;
}

static void receive(struct role_link *k)
{
    size_t count = 0, bytes = 0;
    for (unsigned reads = 1; count < MESSAGES_A_TURN && bytes < BYTES_A_TURN && !k->freed && !k->dead; reads++) {
        struct imsg_in m;
        if (reads == 2 && k->single_reads) {
            k->single_reads--;
            return;
        }
        int rc = imsg_recv_lossy(k->fd.fd, k->buffer, LIMIT_IMSG_BYTES, &m);
        if (rc == -E_AGAIN && reads == 2 && k->saves_reads)
            k->single_reads = SINGLE_READS;
        if (rc == -E_AGAIN)
            return;
        if (rc < 0) {
            fail(k, rc);
            return;
        }
        bytes += m.fields.n;
        count += deliver(k, &m);
        imsg_close_fds(&m);
    }
}

/* A send may notice that the peer has gone before its last messages have been read. */
static void tell_closed(void *ctx)
{
    struct role_link *k = ctx;
    struct imsg_in m;
    k->inside = true;
    for (int i = 0; i < LAST_MESSAGES_MAX && is_readable(k); i++) {
        if (imsg_recv_lossy(k->fd.fd, k->buffer, LIMIT_IMSG_BYTES, &m) < 0)
            break;
        deliver(k, &m);
        imsg_close_fds(&m);
    }
    if (!k->freed)
        k->handlers->closed(k->ctx, k->rc);
    k->inside = false;
    if (k->freed)
        destroy(k);
}

static void on_send(void *ctx)
{
    struct role_link *k = ctx;
    k->inside = true;
    flush(k);
    k->inside = false;
    if (k->freed)
        destroy(k);
}

static void on_fd(void *ctx, unsigned events)
{
    struct role_link *k = ctx;
    k->inside = true;
    if (events & POLL_OUT)
        flush(k);
    if (events & (POLL_IN | POLL_ERR) && !k->freed && !k->dead)
        receive(k);
    k->inside = false;
    if (k->freed)
        destroy(k);
}

int role_link_new(struct loop *l, int fd, const struct role_link_handlers *handlers, void *ctx,
                  struct role_link **ret_link)
{
    struct role_link *k = mem_zalloc(sizeof *k);
    unsigned char *buffer = mem_alloc(LIMIT_IMSG_BYTES);
    if (!k || !buffer) {
        mem_free(k);
        mem_free(buffer);
        return -E_NOMEM;
    }
    k->loop = l;
    k->handlers = handlers;
    k->ctx = ctx;
    k->buffer = buffer;
    buf_init(&k->queue, QUEUE_MAX);
    loop_fd_init(&k->fd, on_fd, k);
    loop_task_init(&k->broken, tell_closed, k);
    loop_task_init(&k->send, on_send, k);
    int rc = loop_fd_add(l, &k->fd, fd, POLL_IN);
    if (rc < 0) {
        destroy(k);
        return rc;
    }
    *ret_link = k;
    return 0;
}

static void enqueue(struct role_link *k, const struct imsg_out *m, struct str tail)
{
    const size_t size = FIELD_HEAD + m->n + tail.n, after = buf_len(&k->queue) + size;
    /* A batch gets its room in two steps, not by doubling. */
    const size_t room = after <= SMALL_BATCH ? SMALL_BATCH : after < SEND_NOW ? SEND_NOW : after;
    char *to = buf_reserve(&k->queue, room - buf_len(&k->queue));
    if (!to)
        return;
    to[0] = BATCH_TAG;
    put_le((unsigned char *)to + 1, size - FIELD_HEAD, 4);
    memcpy(to + FIELD_HEAD, m->p, m->n);
    if (tail.n)
        memcpy(to + FIELD_HEAD + m->n, tail.p, tail.n);
    buf_commit(&k->queue, size);
}

int role_link_send(struct role_link *k, const struct imsg_out *m)
{
    return role_link_send_with_tail(k, m, STR(""));
}

int role_link_send_with_tail(struct role_link *k, const struct imsg_out *m, struct str tail)
{
    if (k->dead || k->freed)
        return -E_CLOSED;
    if (m->failed)
        return -E_TOO_LARGE;
    bool full = k->fd.events & POLL_OUT;
    const bool alone = m->fd_count || m->n + tail.n > COPIED_BYTES;
    if (!full && (m->fd_count || FIELD_HEAD + m->n + tail.n + buf_len(&k->queue) >= SEND_NOW)) {
        int rc = push(k);
        if (rc == 0 && alone)
            rc = imsg_send_with_tail(k->fd.fd, m, tail);
        if (rc < 0 && rc != -E_AGAIN)
            return fail(k, rc);
        if (rc == 0 && alone)
            return 0;
        full = rc < 0;
        if (full)
            loop_fd_set(k->loop, &k->fd, POLL_IN | POLL_OUT);
    }
    if (m->fd_count)
        return -E_AGAIN;
    enqueue(k, m, tail);
    if (k->queue.failed)
        return fail(k, -E_TOO_LARGE);
    k->queued = true;
    if (!full)
        loop_defer(k->loop, &k->send);
    return 0;
}

void role_link_save_reads(struct role_link *k)
{
    k->saves_reads = true;
}

size_t role_link_queued(const struct role_link *k)
{
    return buf_len(&k->queue);
}
