/*
 * Connections. See conn.h.
 *
 *   CONNECTING --writable--> HANDSHAKE --done--> OPEN --conn_finish--> FINISHING --closed--> end
 *        \___________________ any failure, deadline: closed(rc) ___________________/
 *
 * A connection freed from inside one of its callbacks is only marked, and goes when the outermost
 * of its entry points returns (`depth`).
 *
 * Order: while `unread` holds bytes, nothing newer is read, so they come first.
 *
 * Output of one turn of the loop leaves together, from a task (`send`): an answer that is written
 * in pieces is one record and one system call. From SEND_NOW bytes on it does not wait.
 *
 * With TLS, a turn reads from all connections, then decrypts for all, encrypts for all, and writes to
 * all: the kernel's TCP and the TLS library would evict each other from the instruction cache.
 *
 * Progress of output is what the peer acknowledges. Successful writes do not show it: the kernel
 * takes megabytes at once, and asks for more only when a third of them has left. It is sampled from
 * the timer, so that a connection which is fast pays nothing for it.
 */
#include "lib/net/conn.h"

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/net/conn_half_close.h"
#include "lib/net/conn_int.h"
#include "lib/net/conn_stall.h"

enum {
    READ_STEP = 16 * 1024,
    READS_A_TURN = 4,
    SEND_NOW = CONN_LOW,
    RECORD_BYTES = 16 * 1024,
    BULK_BYTES = 64 * 1024,
    PEER_BUFFER_BYTES = 32 * 1024, /* any peer's kernel accepts this much */
    HANDSHAKE_MS = 10 * 1000,
    LINGER_MS = 10 * 1000
};

static void destroy(struct conn *c)
{
    ASSERT(c->state == CLOSED && c->depth == 0);
    mem_free(c);
}

static void enter(struct conn *c)
{
    c->depth++;
}

static void leave(struct conn *c)
{
    ASSERT(c->depth > 0);
    if (--c->depth == 0 && c->freed)
        destroy(c);
}

static void release(struct conn *c)
{
    int fd = c->fd.fd;
    if (c->state == CLOSED)
        return;
    c->state = CLOSED;
    share_release(&c->claim);
    share_release(&c->unsent_claim);
    list_remove(&c->in_group);
    loop_fd_remove(c->loop, &c->fd);
    loop_timer_cancel(c->loop, &c->timer);
    loop_task_cancel(&c->again);
    loop_task_cancel(&c->send);
    if (fd >= 0)
        c->net.ops->close(c->net.ctx, fd);
    tls_free(c->tls);
    c->tls = NULL;
    buf_done(&c->out);
    buf_done(&c->unread);
}

/* Ends it and tells the owner, who then frees it. */
static void end(struct conn *c, int rc, const char *message)
{
    if (c->state == CLOSED)
        return;
    release(c);
    if (rc == 0 && c->write_error) {
        rc = c->write_error;
        message = NULL;
    }
    c->handlers->closed(c->ctx, rc, message ? message : err_text(rc));
}

/* Is this turn's output still to be tried? */
static bool will_send(const struct conn *c)
{
    return !list_empty(&c->send.link);
}

static size_t pending(const struct conn *c)
{
    return buf_len(&c->out) + (c->tls ? buf_len(tls_output(c->tls)) : 0);
}

static void update_events(struct conn *c)
{
    unsigned events = 0;
    bool out = pending(c) && !will_send(c);
    if (c->state == CLOSED)
        return;
    if (c->state == CONNECTING)
        events = POLL_OUT;
    else if (c->state == HANDSHAKE)
        events = POLL_IN | (out && buf_len(tls_output(c->tls)) ? POLL_OUT : 0); /* c->out cannot go yet */
    else
        events = (c->paused || c->peer_ended || c->input_ended ? 0 : POLL_IN) | (out ? POLL_OUT : 0);
    loop_fd_set(c->loop, &c->fd, events);
}

/* ---- deadlines ---- */

static void set_deadline(struct conn *c, int ms)
{
    c->progress.kinds = 0;
    loop_timer_set(c->loop, &c->timer, ms);
}

static void set_progress_deadline(struct conn *c, int ms, unsigned kinds)
{
    c->progress.limit_ms = ms;
    c->progress.kinds = kinds;
    c->progress.last_ms = loop_now_ms(c->loop);
    c->progress.sample.backlog = false;
    loop_timer_set(c->loop, &c->timer, kinds ? ms / CONN_SAMPLES : ms);
}

bool conn_output_advanced(struct conn *c, struct conn_sample *sample)
{
    if (c->state == CLOSED)
        return false;
    size_t queued = c->net.ops->unacknowledged ? c->net.ops->unacknowledged(c->net.ctx, c->fd.fd) : 0;
    const struct conn_sample before = *sample;
    *sample = (struct conn_sample){c->written - (int64_t)queued, queued || pending(c)};
    return before.backlog && sample->acknowledged > before.acknowledged;
}

/* False: the progress deadline has passed. Otherwise the timer is set for the next sample. */
static bool check_progress(struct conn *c)
{
    const int64_t now_ms = loop_now_ms(c->loop), step_ms = c->progress.limit_ms / CONN_SAMPLES + 1;
    if ((c->progress.kinds & CONN_SENDING && conn_output_advanced(c, &c->progress.sample)) ||
        (c->progress.kinds & CONN_RECEIVING && c->paused))
        c->progress.last_ms = now_ms;
    int limit_ms = c->progress.limit_ms;
    if (c->state == FINISHING && c->progress.sample.backlog && limit_ms < CONN_STALL_MS)
        limit_ms = CONN_STALL_MS;
    if (c->progress.sample.backlog && limit_ms < c->stall_ms)
        limit_ms = c->stall_ms;
    const int64_t left_ms = c->progress.last_ms + limit_ms - now_ms;
    if (left_ms > 0)
        loop_timer_set(c->loop, &c->timer, left_ms < step_ms ? left_ms : step_ms);
    return left_ms > 0;
}

void conn_progress_deadline(struct conn *c, int ms, unsigned kinds)
{
    if (c->state != OPEN || c->peer_ended) /* after a failed write, the timer reports that */
        return;
    if (ms)
        set_progress_deadline(c, ms, kinds);
    else
        loop_timer_cancel(c->loop, &c->timer);
}

void conn_deadline(struct conn *c, int ms)
{
    conn_progress_deadline(c, ms, 0);
}

void conn_abort_soon(struct conn *c)
{
    c->aborted = c->peer_ended = true;
    loop_task_cancel(&c->again);
    set_deadline(c, 0);
}

/* ---- output ---- */

/* The kernel's limit stays on a connection that sends little, such as an interactive one: there it
 * can only mean that the peer has vanished. */
static void count_written(struct conn *c, ssize_t n)
{
    c->written += n;
    if (c->backpressure_wanted && !c->backpressure_allowed && c->written > PEER_BUFFER_BYTES) {
        c->backpressure_allowed = true;
        c->net.ops->allow_backpressure(c->net.ctx, c->fd.fd);
    }
}

static int write_buf(struct conn *c, struct buf *b)
{
    while (buf_len(b)) {
        struct str left = buf_str(b);
        ssize_t n = c->net.ops->write(c->net.ctx, c->fd.fd, left.p, left.n);
        if (n == -E_AGAIN)
            return 0;
        if (n < 0)
            return (int)n;
        count_written(c, n);
        buf_consume(b, (size_t)n);
    }
    buf_done(b);
    return 0;
}

/* Encrypts what is queued, as much as the engine takes. */
static int encrypt_queued(struct conn *c)
{
    struct str left = buf_str(&c->out);
    ssize_t n = tls_write(c->tls, left.p, left.n);
    if (n < 0)
        return (int)n;
    buf_consume(&c->out, (size_t)n);
    if (buf_len(&c->out) == 0)
        buf_done(&c->out);
    return 0;
}

static int flush_tls(struct conn *c)
{
    for (;;) {
        int rc = write_buf(c, tls_output(c->tls));
        if (rc < 0 || buf_len(tls_output(c->tls)) || c->state < OPEN || !buf_len(&c->out))
            return rc;
        rc = encrypt_queued(c);
        if (rc < 0)
            return rc == -E_AGAIN ? 0 : rc;
    }
}

static int flush(struct conn *c)
{
    if (c->state == CONNECTING)
        return 0;
    int rc = c->tls ? flush_tls(c) : write_buf(c, &c->out);
    if (rc < 0 && c->keep_input && c->state == OPEN) {
        c->write_error = rc;
        buf_done(&c->out);
        if (c->tls)
            buf_clear(tls_output(c->tls));
        return 0;
    }
    if (rc == 0 && (c->state == FINISHING || c->output_ended) && !c->shut && pending(c) == 0) {
        c->shut = true;
        if (c->tls) {
            tls_shutdown(c->tls);
            rc = write_buf(c, tls_output(c->tls));
        }
        if (!c->peer_ended) /* else closing follows */
            (void)c->net.ops->shutdown_write(c->net.ctx, c->fd.fd); /* a pipe has none */
    }
    return rc;
}

void conn_free(struct conn *c)
{
    if (!c || c->freed)
        return;
    if (will_send(c)) /* what was written before it still goes, as far as the socket takes it */
        (void)flush(c);
    release(c);
    c->freed = true;
    if (c->depth == 0)
        destroy(c);
}

static void after_output(struct conn *c)
{
    if (c->state == CLOSED)
        return;
    if (c->high && pending(c) < CONN_LOW) {
        c->high = false;
        if (c->handlers->drained)
            c->handlers->drained(c->ctx);
    }
    if (c->state == FINISHING && c->shut && c->peer_ended && pending(c) == 0)
        end(c, 0, "");
    else
        update_events(c);
}

/* Bulk is encrypted from where the caller has it, as long as the socket keeps up. What is left of it
 * stays in *bytes; a failure shows again when that is flushed. */
static void seal_bulk(struct conn *c, struct str *bytes)
{
    struct buf *sealed = tls_output(c->tls);
    while (bytes->n >= RECORD_BYTES && !buf_len(sealed)) {
        if (!buf_reserve(sealed, BULK_BYTES)) { /* at once, not by doubling */
            buf_done(sealed);
            return;
        }
        struct str before = buf_str(&c->out);
        ssize_t n = before.n ? tls_write(c->tls, before.p, before.n) : 0;
        buf_consume(&c->out, n > 0 ? (size_t)n : 0);
        n = buf_len(&c->out) ? 0 : tls_write(c->tls, bytes->p, bytes->n);
        if (n <= 0)
            return;
        *bytes = str_make(bytes->p + n, bytes->n - (size_t)n);
        if (write_buf(c, sealed) < 0)
            return;
    }
}

/* Likewise without TLS. */
static void send_bulk(struct conn *c, struct str *bytes)
{
    ssize_t n = c->net.ops->write(c->net.ctx, c->fd.fd, bytes->p, bytes->n);
    if (n <= 0)
        return;
    count_written(c, n);
    *bytes = str_make(bytes->p + n, bytes->n - (size_t)n);
}

/* Told from the loop: the caller is in the middle of something. */
static int fail_write(struct conn *c, int rc)
{
    c->peer_ended = true;
    set_deadline(c, 0);
    return rc;
}

int conn_write(struct conn *c, struct str bytes)
{
    if (c->state == CLOSED || c->state == FINISHING || c->write_error)
        return -E_CLOSED;
    if (c->tls && c->state == OPEN && buf_len(&c->out) + bytes.n >= SEND_NOW)
        seal_bulk(c, &bytes);
    else if (c->state == OPEN && bytes.n >= SEND_NOW && bytes.n <= BULK_BYTES && !buf_len(&c->out))
        send_bulk(c, &bytes);
    buf_append_str(&c->out, bytes);
    if (c->out.failed) { /* later bytes would follow a gap */
        c->write_error = -E_TOO_LARGE;
        return fail_write(c, c->write_error);
    }
    if (c->state == OPEN && buf_len(&c->out) < SEND_NOW) {
        loop_defer(c->loop, &c->send);
    } else if (c->state == OPEN) {
        int rc = flush(c);
        if (rc < 0)
            return fail_write(c, rc);
    }
    c->high |= pending(c) > CONN_LOW;
    if (c->high && pending(c) < CONN_LOW && c->state == OPEN) /* no POLL_OUT may follow */
        loop_defer(c->loop, &c->send);
    update_events(c);
    return 0;
}

static void on_send(void *ctx)
{
    struct conn *c = ctx;
    if (c->tls && c->state == OPEN && buf_len(&c->out) && !buf_len(tls_output(c->tls)) && encrypt_queued(c) == 0) {
        loop_defer(c->loop, &c->send);
        return;
    }
    enter(c);
    int rc = flush(c);
    if (rc < 0)
        end(c, rc, NULL);
    else
        after_output(c);
    leave(c);
}

size_t conn_unsent(const struct conn *c)
{
    return pending(c);
}

void conn_finish(struct conn *c)
{
    if (c->state == CLOSED || c->state == FINISHING || c->aborted)
        return;
    const bool was_paused = c->paused;
    c->state = FINISHING;
    c->peer_ended |= c->input_ended;
    c->paused = false;
    if (flush(c) < 0 || (c->peer_ended && !pending(c)))
        set_deadline(c, 0);
    else
        set_progress_deadline(c, c->linger_ms, CONN_SENDING);
    if (buf_len(&c->unread) || (c->tls && was_paused)) /* it would hide the peer's close */
        loop_defer(c->loop, &c->again);
    update_events(c);
}

void conn_finish_unheard(struct conn *c)
{
    c->peer_ended |= c->state == OPEN;
    conn_finish(c);
}

void conn_end_output(struct conn *c)
{
    if (c->state != OPEN)
        return;
    c->output_ended = true;
    loop_defer(c->loop, &c->send);
}

void conn_allow_half_close(struct conn *c, void (*input_ended)(void *ctx))
{
    ASSERT(!c->tls);
    c->on_input_ended = input_ended;
}

/* ---- input ---- */

static void deliver(struct conn *c, struct str bytes)
{
    if (c->state == OPEN && c->handlers->data)
        c->handlers->data(c->ctx, bytes);
    /* while finishing, what still comes is dropped */
}

/* Decrypted text, until there is none or the reader has had enough. */
static void drain_tls(struct conn *c)
{
    NOT_ZEROED char bytes[READ_STEP];
    while (c->state >= OPEN && c->state != CLOSED && !c->paused && !buf_len(&c->unread)) {
        ssize_t n = tls_read(c->tls, bytes, sizeof bytes);
        if (n == -E_AGAIN)
            return;
        if (n <= 0) {
            c->peer_ended = true;
            str_shorten(bytes, sizeof bytes, str_of(tls_read_error(c->tls))); /* end() frees it */
            if (c->state == FINISHING)
                after_output(c);
            else
                end(c, (int)n, n == 0 || bytes[0] ? bytes : NULL);
            return;
        }
        deliver(c, str_make(bytes, (size_t)n));
    }
}

static void on_opened(struct conn *c)
{
    c->state = OPEN;
    if (!c->write_error) /* else the timer reports that */
        loop_timer_cancel(c->loop, &c->timer);
    if (c->handlers->opened)
        c->handlers->opened(c->ctx);
}

static void shake(struct conn *c)
{
    struct err err = {0};
    int rc = tls_handshake(c->tls, &err);
    int sent = flush(c); /* also the alert that says why not */
    if (rc == -E_AGAIN && sent == 0)
        return;
    if (rc == -E_AGAIN)
        rc = sent;
    if (rc < 0) {
        end(c, rc, err.code ? err.text : NULL);
        return;
    }
    on_opened(c);
}

static void input(struct conn *c, struct str bytes, bool socket_empty)
{
    if (!c->tls) {
        deliver(c, bytes);
        return;
    }
    if (tls_feed(c->tls, bytes) < 0) {
        end(c, -E_TOO_LARGE, NULL);
        return;
    }
    if (c->state == HANDSHAKE)
        shake(c);
    if (c->state == OPEN && socket_empty)
        loop_defer(c->loop, &c->again);
    else if (c->state == OPEN || c->state == FINISHING)
        drain_tls(c);
}

static void input_end(struct conn *c)
{
    if (c->on_input_ended && c->state == OPEN && !c->write_error) {
        c->input_ended = true;
        c->keep_input = false; /* nothing else would report a failed write */
        c->on_input_ended(c->ctx);
        return;
    }
    if (c->tls && c->state != CLOSED) {
        tls_feed_end(c->tls);
        if (c->state == HANDSHAKE)
            shake(c);
        if (c->state == OPEN || c->state == FINISHING)
            drain_tls(c);
    }
    if (c->state == CLOSED)
        return;
    c->peer_ended = true;
    if (c->state == FINISHING)
        after_output(c);
    else
        end(c, 0, "");
}

static void read_some(struct conn *c)
{
    NOT_ZEROED char bytes[BULK_BYTES];
    const size_t step = c->bulk ? BULK_BYTES : READ_STEP;
    if (c->tls && !list_empty(&c->again.link)) /* an error must not overtake what was read before */
        return;
    for (int i = 0; i < READS_A_TURN && c->state != CLOSED && !c->paused && !c->peer_ended &&
                    !buf_len(&c->unread);
         i++) {
        ssize_t n = c->net.ops->read(c->net.ctx, c->fd.fd, bytes, step);
        if (n == -E_AGAIN)
            return;
        if (n == 0) {
            input_end(c);
            return;
        }
        if (n < 0) {
            end(c, (int)n, NULL);
            return;
        }
        if (c->progress.kinds & CONN_RECEIVING)
            c->progress.last_ms = loop_now_ms(c->loop);
        input(c, str_make(bytes, (size_t)n), (size_t)n < step);
        if ((size_t)n < step)
            return;
    }
}

static void connected(struct conn *c)
{
    ASSERT(c->state == CONNECTING);
    int rc = c->net.ops->connect_result(c->net.ctx, c->fd.fd);
    if (rc < 0) {
        end(c, rc, rc == -E_UNAVAILABLE ? "connection refused or host unreachable" : NULL);
        return;
    }
    c->state = HANDSHAKE;
    if (c->tls)
        shake(c);
    else
        on_opened(c);
}

static void on_fd(void *ctx, unsigned events)
{
    struct conn *c = ctx;
    enter(c);
    if (c->state == CONNECTING) {
        connected(c);
    } else {
        if (events & POLL_OUT) {
            int rc = flush(c);
            if (rc < 0)
                end(c, rc, NULL);
            else
                after_output(c);
        }
        if (events & (POLL_IN | POLL_ERR) && c->state != CLOSED && !c->paused && !c->input_ended)
            read_some(c);
        else if (events & POLL_ERR && c->state != CLOSED && !c->keep_input)
            end(c, -E_CLOSED, NULL);
    }
    update_events(c);
    leave(c);
}

static void on_timer(void *ctx)
{
    struct conn *c = ctx;
    if (c->progress.kinds && check_progress(c))
        return;
    enter(c);
    if (c->progress.kinds && c->progress.sample.backlog)
        end(c, -E_TIMEOUT, "the peer has stopped accepting data");
    else if (c->state == FINISHING)
        end(c, 0, "");
    else if (c->peer_ended)
        end(c, c->write_error == -E_TOO_LARGE ? -E_TOO_LARGE : -E_CLOSED, NULL);
    else if (c->progress.kinds & CONN_RECEIVING)
        end(c, -E_TIMEOUT, "timed out waiting for data from the peer");
    else
        end(c, -E_TIMEOUT,
            c->state == OPEN ? "the connection was idle for too long"
                             : "the connection attempt timed out");
    leave(c);
}

/* Bytes given back, and what the TLS engine holds: from this turn, or from before a pause. */
static void on_again(void *ctx)
{
    struct conn *c = ctx;
    enter(c);
    if (!c->paused && buf_len(&c->unread)) {
        size_t n;
        char *bytes = buf_take(&c->unread, &n);
        if (bytes)
            deliver(c, str_make(bytes, n));
        else
            end(c, -E_NOMEM, NULL);
        mem_free(bytes);
    }
    if (c->state == HANDSHAKE)
        shake(c);
    if (c->tls && c->state != CLOSED && c->state >= OPEN)
        drain_tls(c);
    update_events(c);
    leave(c);
}

void conn_pause(struct conn *c, bool paused)
{
    if (c->paused == paused || c->state == CLOSED)
        return;
    c->paused = paused;
    if (c->progress.kinds & CONN_RECEIVING)
        c->progress.last_ms = loop_now_ms(c->loop);
    if (!paused)
        loop_defer(c->loop, &c->again);
    update_events(c);
}

int conn_unread(struct conn *c, struct str bytes)
{
    if (bytes.n == 0 || c->state == CLOSED)
        return 0;
    buf_append_str(&c->unread, bytes);
    if (c->unread.failed)
        return -E_NOMEM;
    loop_defer(c->loop, &c->again);
    return 0;
}

/* ---- life ---- */

static int make(const struct conn_options *o, struct conn **ret_conn)
{
    struct conn *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->loop = o->loop;
    c->net = o->net;
    c->handlers = o->handlers;
    c->ctx = o->ctx;
    c->bulk = o->bulk;
    c->linger_ms = o->linger_ms ? o->linger_ms : LINGER_MS;
    list_init(&c->in_group);
    buf_init(&c->out, CONN_OUTPUT_MAX);
    buf_init(&c->unread, CONN_OUTPUT_MAX);
    loop_fd_init(&c->fd, on_fd, c);
    loop_timer_init(&c->timer, on_timer, c);
    loop_task_init(&c->again, on_again, c);
    loop_task_init(&c->send, on_send, c);
    if (o->tls) {
        int rc = tls_new(o->tls, o->server_name, &c->tls);
        if (rc < 0) {
            mem_free(c);
            return rc;
        }
    }
    *ret_conn = c;
    return 0;
}

static int start(struct conn *c, const struct conn_options *o, int fd, enum state state)
{
    c->state = state;
    int rc = loop_fd_add(c->loop, &c->fd, fd, state == CONNECTING ? POLL_OUT : POLL_IN);
    if (rc < 0) {
        tls_free(c->tls);
        mem_free(c);
        return rc;
    }
    if (o->group)
        list_push_back(&o->group->members, &c->in_group);
    if (state != OPEN)
        loop_timer_set(c->loop, &c->timer, o->handshake_ms ? o->handshake_ms : HANDSHAKE_MS);
    return 0;
}

int conn_connect(const struct conn_options *o, const struct net_addr *to, struct conn **ret_conn)
{
    struct conn *c;
    int fd;
    int rc = make(o, &c);
    if (rc < 0)
        return rc;
    rc = o->net.ops->connect(o->net.ctx, to, &fd);
    if (rc < 0) {
        tls_free(c->tls);
        mem_free(c);
        return rc;
    }
    rc = start(c, o, fd, CONNECTING);
    if (rc < 0)
        o->net.ops->close(o->net.ctx, fd);
    else
        *ret_conn = c;
    return rc;
}

int conn_adopt(const struct conn_options *o, int fd, struct conn **ret_conn)
{
    struct conn *c;
    int rc = make(o, &c);
    if (rc == 0)
        rc = start(c, o, fd, o->tls ? HANDSHAKE : OPEN);
    if (rc == 0)
        *ret_conn = c;
    return rc;
}

int conn_accept_tls(struct conn *c, struct tls_context *tls, struct str hello)
{
    ASSERT(c->state == OPEN && !c->tls);
    int rc = tls_new(tls, NULL, &c->tls);
    if (rc < 0)
        return rc;
    c->state = HANDSHAKE;
    set_deadline(c, HANDSHAKE_MS);
    loop_defer(c->loop, &c->again);
    return tls_feed(c->tls, hello);
}

void conn_set_handlers(struct conn *c, const struct conn_handlers *handlers, void *ctx)
{
    c->handlers = handlers;
    c->ctx = ctx;
}

void conn_set_linger(struct conn *c, int linger_ms)
{
    c->linger_ms = linger_ms;
}

void conn_set_stall_ms(struct conn *c, int ms)
{
    c->stall_ms = ms;
}

int conn_stall_ms(const struct conn *c)
{
    return c->stall_ms;
}

void conn_allow_backpressure(struct conn *c)
{
    c->backpressure_wanted = c->net.ops->allow_backpressure != NULL;
}

void conn_keep_input(struct conn *c)
{
    c->keep_input = true;
}

void conn_group_init(struct conn_group *g)
{
    list_init(&g->members);
}

void conn_group_abort(struct conn_group *g, bool (*matches)(const void *ctx, struct conn *c),
                      const void *ctx, int rc, const char *message)
{
    struct list chosen;
    struct conn *c, *next;
    list_init(&chosen);
    LIST_EACH_SAFE(c, next, &g->members, in_group)
        if (c->state >= OPEN && matches(ctx, c)) {
            list_remove(&c->in_group);
            list_push_back(&chosen, &c->in_group);
        }
    while ((c = LIST_FIRST(&chosen, struct conn, in_group))) { /* an owner may free others */
        enter(c);
        end(c, rc, message);
        leave(c);
    }
}

struct tls *conn_tls(struct conn *c)
{
    return c->tls;
}

bool conn_is_open(const struct conn *c)
{
    return c->state == OPEN && !c->peer_ended;
}
