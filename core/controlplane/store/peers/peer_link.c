/*
 * See peer_link.h.
 *
 *   CONNECTING --writable--> GREETING --TLS, both HELLOs--> OPEN --any failure--> CLOSED
 *
 * A link freed from inside one of its callbacks is only marked, and goes when the outermost of its
 * entry points returns (`depth`).
 */
#include "controlplane/store/peers/peer_link.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/mem.h"

enum { VERSION = 1, FRAME_HEAD = 5, HELLO_LEAST = 21, HELLO_MOST = HELLO_LEAST + PEER_LINK_ADDRESS, TURNS = 32, BACKLOG_BYTES = 256 * 1024 };
enum { CONGESTED_BYTES = 16 * 1024 };
enum kind { HELLO = 1, MESSAGE, PING, PONG };
enum state { CONNECTING, GREETING, OPEN, CLOSED };

struct peer_link {
    struct peer_link_options o;
    struct list in_group;
    uint64_t peer; /* 0: not known yet */
    bool dialed, freed, blocked; /* blocked: the last write found no room */
    enum state state;
    unsigned depth;
    struct loop_fd fd;
    struct loop_timer timer;
    struct loop_task send; /* what this turn wrote leaves together */
    struct peer_tls *tls;
    struct buf in, out; /* plain text: a frame that is not complete; unsent */
    int64_t begun_ms, heard_ms;
    int64_t written, acknowledged; /* bytes; the latter at the last tick */
    bool congested;                /* then, more than heartbeats waited in the kernel */
};

void peer_link_name(uint64_t id, char ret_name[PEER_TLS_NAME])
{
    snprintf(ret_name, PEER_TLS_NAME, "%016llx.peers", (unsigned long long)id);
}

static void put32(char *p, uint32_t v)
{
    for (int i = 0; i < 4; i++)
        p[i] = (char)(v >> 8 * i);
}

static void put64(char *p, uint64_t v)
{
    for (int i = 0; i < 8; i++)
        p[i] = (char)(v >> 8 * i);
}

static uint64_t get(const char *p, int n)
{
    uint64_t v = 0;
    for (int i = 0; i < n; i++)
        v |= (uint64_t)(unsigned char)p[i] << 8 * i;
    return v;
}

/* ---- the end ---- */

static void release(struct peer_link *l)
{
    int fd = l->fd.fd;
    if (l->state == CLOSED)
        return;
    l->state = CLOSED;
    list_remove(&l->in_group);
    loop_fd_remove(l->o.loop, &l->fd);
    loop_timer_cancel(l->o.loop, &l->timer);
    loop_task_cancel(&l->send);
    if (fd >= 0)
        l->o.net.ops->close(l->o.net.ctx, fd);
    peer_tls_free(l->tls);
    l->tls = NULL;
    buf_done(&l->out); /* `in` stays: its bytes may be lent to a callback that runs */
}

static void end(struct peer_link *l, int rc, const char *why)
{
    if (l->state == CLOSED)
        return;
    release(l);
    l->o.handlers->closed(l->o.ctx, rc, why ? why : err_text(rc));
}

static void lock(struct peer_link_group *g)
{
    if (g)
        pthread_mutex_lock(&g->lock);
}

static void unlock(struct peer_link_group *g)
{
    if (g)
        pthread_mutex_unlock(&g->lock);
}

static void enter(struct peer_link *l)
{
    lock(l->o.group);
    l->depth++;
}

static void leave(struct peer_link *l)
{
    unlock(l->o.group);
    if (--l->depth == 0 && l->freed) {
        buf_done(&l->in);
        peer_tls_identity_unref(l->o.identity);
        mem_free(l);
    }
}

/* ---- frames ---- */

static void frame_head(struct buf *out, size_t size, enum kind kind)
{
    char head[FRAME_HEAD];
    put32(head, (uint32_t)size + 1);
    head[4] = (char)kind;
    buf_append(out, head, sizeof head);
}

static void greet(struct peer_link *l)
{
    char p[HELLO_LEAST];
    struct str address = str_of(l->o.address);
    put32(p, VERSION);
    put64(p + 4, l->o.self);
    put64(p + 12, l->peer);
    p[20] = (char)address.n;
    frame_head(&l->out, sizeof p + address.n, HELLO);
    buf_append(&l->out, p, sizeof p);
    buf_append_str(&l->out, address);
}

static void got_hello(struct peer_link *l, struct str p)
{
    char name[PEER_TLS_NAME], address[PEER_LINK_ADDRESS];
    if (p.n < HELLO_LEAST || get(p.p, 4) != VERSION) {
        end(l, -E_UNSUPPORTED, "it uses a different peer protocol version: upgrade the older node");
        return;
    }
    size_t n = (unsigned char)p.p[20];
    if (p.n != HELLO_LEAST + n || n >= sizeof address) {
        end(l, -E_SYNTAX, "its handshake is malformed");
        return;
    }
    memcpy(address, p.p + HELLO_LEAST, n);
    address[n] = 0;
    uint64_t from = get(p.p + 4, 8), to = get(p.p + 12, 8);
    peer_link_name(from, name);
    if (to != l->o.self || !from || (l->peer && from != l->peer)) {
        end(l, -E_CONFLICT, "a different replica is at that address");
        return;
    }
    if (strcmp(name, peer_tls_name(l->tls)) != 0) {
        end(l, -E_UNAUTHORIZED, "its certificate is for a different replica");
        return;
    }
    l->peer = from;
    if (!l->dialed)
        greet(l);
    l->state = OPEN;
    if (l->o.group)
        list_push_back(&l->o.group->links, &l->in_group);
    l->heard_ms = loop_now_ms(l->o.loop);
    l->o.handlers->opened(l->o.ctx, from, address);
}

static void got_frame(struct peer_link *l, enum kind kind, struct str p)
{
    if (l->state == GREETING) {
        if (kind == HELLO)
            got_hello(l, p);
        else
            end(l, -E_SYNTAX, "it sent no handshake");
    } else if (kind == MESSAGE && !l->dialed) {
        l->o.handlers->message(l->o.ctx, l->peer, p);
    } else if (kind == PING && !l->dialed && p.n == 8) {
        frame_head(&l->out, 8, PONG);
        buf_append_str(&l->out, p);
    } else if (kind == PONG && l->dialed && p.n == 8) {
        const uint64_t sent_ns = get(p.p, 8), now_ns = (uint64_t)loop_now_ns(l->o.loop);
        l->heard_ms = loop_now_ms(l->o.loop);
        if (l->o.handlers->pong && sent_ns <= now_ns)
            l->o.handlers->pong(l->o.ctx, (int64_t)(now_ns - sent_ns));
    } else {
        end(l, -E_SYNTAX, "it sent an invalid frame");
    }
}

/* Delivers the complete frames at the front of `in`. */
static void frames(struct peer_link *l)
{
    while (l->state != CLOSED && !l->freed && buf_len(&l->in) >= FRAME_HEAD) {
        struct str b = buf_str(&l->in);
        size_t size = get(b.p, 4);
        if (size < 1 || size > PEER_LINK_MESSAGE_MAX + 1 || (l->state != OPEN && size > 1 + HELLO_MOST)) {
            end(l, -E_TOO_LARGE, "a frame is too large");
            return;
        }
        if (b.n < 4 + size)
            return;
        got_frame(l, (enum kind)(unsigned char)b.p[4], str_make(b.p + FRAME_HEAD, size - 1));
        if (l->state != CLOSED)
            buf_consume(&l->in, 4 + size);
    }
}

/* ---- the engine ---- */

static void failed(struct peer_link *l)
{
    const char *why;
    int rc = peer_tls_error(l->tls, &why);
    end(l, rc < 0 ? rc : -E_CLOSED, why);
}

/* Plain text into the engine, as much as it takes. */
static bool fill(struct peer_link *l)
{
    bool any = false;
    size_t room;
    while (buf_len(&l->out)) {
        void *to = peer_tls_window(l->tls, PEER_TLS_WRITE, &room);
        struct str left = buf_str(&l->out);
        if (!to || !room)
            break;
        size_t n = left.n < room ? left.n : room;
        memcpy(to, left.p, n);
        peer_tls_done(l->tls, PEER_TLS_WRITE, n);
        buf_consume(&l->out, n);
        any = true;
    }
    if (any && !buf_len(&l->out))
        peer_tls_flush(l->tls);
    return any;
}

/* 1: something left; 0: nothing to do, or not now; -E_*. */
static int flush(struct peer_link *l, int64_t now_ms)
{
    size_t n;
    void *p = peer_tls_window(l->tls, PEER_TLS_TO_NETWORK, &n);
    if (!p || !n)
        return 0;
    ssize_t done = l->o.net.ops->write(l->o.net.ctx, l->fd.fd, p, n);
    if (done == -E_AGAIN) {
        l->blocked = true;
        return 0;
    }
    if (done < 0)
        return (int)done;
    if (l->blocked) /* the other end has taken something since */
        l->heard_ms = now_ms;
    l->blocked = false;
    l->written += done;
    peer_tls_done(l->tls, PEER_TLS_TO_NETWORK, (size_t)done);
    return 1;
}

static void update_events(struct peer_link *l)
{
    size_t n;
    bool out = l->state == CONNECTING || (l->state == OPEN && buf_len(&l->out)) || peer_tls_window(l->tls, PEER_TLS_TO_NETWORK, &n);
    loop_fd_set(l->o.loop, &l->fd, (l->state == CONNECTING ? 0 : POLL_IN) | (out ? POLL_OUT : 0));
}

/* Sends what can be sent. */
static void pump(struct peer_link *l)
{
    for (int i = 0; i < TURNS; i++) {
        bool filled = fill(l);
        int rc = flush(l, loop_now_ms(l->o.loop));
        if (rc < 0) {
            end(l, rc, NULL);
            return;
        }
        if (!filled && !rc)
            break;
    }
    update_events(l);
}

static void take(struct peer_link *l)
{
    size_t n;
    const char *p = peer_tls_window(l->tls, PEER_TLS_READ, &n);
    if (!p || !n)
        return;
    buf_append(&l->in, p, n);
    peer_tls_done(l->tls, PEER_TLS_READ, n);
    if (l->in.failed)
        end(l, -E_NOMEM, NULL);
    else
        frames(l);
}

static void receive(struct peer_link *l, int max_reads)
{
    for (int i = 0; i < max_reads && l->state != CLOSED && !l->freed; i++) {
        size_t room;
        const char *why;
        void *p = peer_tls_window(l->tls, PEER_TLS_FROM_NETWORK, &room);
        if (!p || !room)
            return;
        ssize_t n = l->o.net.ops->read(l->o.net.ctx, l->fd.fd, p, room);
        if (n == -E_AGAIN)
            return;
        if (n <= 0) {
            end(l, n < 0 ? (int)n : -E_CLOSED, n < 0 ? NULL : "connection closed by the peer");
            return;
        }
        peer_tls_done(l->tls, PEER_TLS_FROM_NETWORK, (size_t)n);
        if (peer_tls_error(l->tls, &why) < 0) {
            flush(l, loop_now_ms(l->o.loop)); /* the alert says why to the other end, too */
            failed(l);
            return;
        }
        take(l);
    }
}

static void ready(void *ctx, unsigned events)
{
    struct peer_link *l = ctx;
    enter(l);
    if (l->state == CONNECTING) {
        int rc = l->o.net.ops->connect_result(l->o.net.ctx, l->fd.fd);
        if (rc < 0)
            end(l, rc, NULL);
        else
            l->state = GREETING;
    } else if (events & (POLL_IN | POLL_ERR)) {
        receive(l, TURNS);
    }
    if (l->state != CLOSED && !l->freed)
        pump(l);
    leave(l);
}

void peer_link_drain(struct peer_link *l)
{
    enum { MAX_READS = 4096 }; /* ends the turn of a peer that keeps sending */
    enter(l);
    receive(l, MAX_READS);
    leave(l);
}

static void send_now(void *ctx)
{
    struct peer_link *l = ctx;
    enter(l);
    pump(l);
    leave(l);
}

static size_t unacknowledged(const struct peer_link *l)
{
    const struct net net = l->o.net;
    return l->state == OPEN && net.ops->unacknowledged ? net.ops->unacknowledged(net.ctx, l->fd.fd) : 0;
}

size_t peer_link_backlog(const struct peer_link *l)
{
    lock(l->o.group);
    const size_t bytes = buf_len(&l->out) + unacknowledged(l);
    unlock(l->o.group);
    return bytes;
}

/* On a slow link a PING can wait in the kernel for longer than the timeout. Small amounts prove
 * nothing: the kernel of a frozen process acknowledges them too. */
static void sample_progress(struct peer_link *l)
{
    const size_t queued = unacknowledged(l);
    const int64_t acknowledged = l->written - (int64_t)queued;
    if (l->congested && acknowledged > l->acknowledged)
        l->heard_ms = loop_now_ms(l->o.loop);
    l->acknowledged = acknowledged;
    l->congested = queued >= CONGESTED_BYTES;
}

/* Otherwise an idle link would keep the memory of its largest burst. */
static void free_if_empty(struct buf *b)
{
    if (!buf_len(b))
        buf_done(b);
}

static void tick(void *ctx)
{
    struct peer_link *l = ctx;
    int64_t now = loop_now_ms(l->o.loop);
    enter(l);
    free_if_empty(&l->in);
    free_if_empty(&l->out);
    if (l->state != OPEN && now - l->begun_ms >= PEER_LINK_OPEN_MS) {
        end(l, -E_TIMEOUT, "no response");
    } else if (l->state == OPEN && l->dialed) {
        char p[8];
        sample_progress(l);
        if (now - l->heard_ms >= PEER_LINK_SILENT_MS + l->o.extra_silent_ms) {
            end(l, -E_TIMEOUT, "it stopped responding");
        } else if (buf_len(&l->out) < BACKLOG_BYTES) {
            put64(p, (uint64_t)loop_now_ns(l->o.loop));
            frame_head(&l->out, sizeof p, PING);
            buf_append(&l->out, p, sizeof p);
            pump(l);
        }
    }
    if (l->state != CLOSED && !l->freed)
        loop_timer_set(l->o.loop, &l->timer, PEER_LINK_PING_MS);
    leave(l);
}

/* ---- beginning ---- */

static int make(const struct peer_link_options *o, uint64_t peer, bool dialed, struct peer_link **ret_link)
{
    struct peer_link *l = mem_zalloc(sizeof *l);
    char name[PEER_TLS_NAME];
    if (!l)
        return -E_NOMEM;
    l->o = *o;
    if (!dialed) /* its handlers run the store, so they must not hold the lock */
        l->o.group = NULL;
    list_init(&l->in_group);
    l->peer = peer;
    l->dialed = dialed;
    l->begun_ms = loop_now_ms(o->loop);
    peer_link_name(peer, name);
    loop_fd_init(&l->fd, ready, l);
    loop_timer_init(&l->timer, tick, l);
    loop_task_init(&l->send, send_now, l);
    buf_init(&l->in, PEER_LINK_MESSAGE_MAX + 64 * 1024);
    buf_init(&l->out, PEER_LINK_QUEUE_BYTES + PEER_LINK_MESSAGE_MAX + BACKLOG_BYTES);
    int rc = peer_tls_new(o->identity, dialed ? name : NULL, loop_realtime_ns(o->loop) / 1000000000, &l->tls);
    if (rc < 0) {
        mem_free(l);
        return rc;
    }
    peer_tls_identity_ref(o->identity);
    if (dialed)
        greet(l);
    *ret_link = l;
    return 0;
}

static int attach(struct peer_link *l, int fd)
{
    int rc = loop_fd_add(l->o.loop, &l->fd, fd, l->state == CONNECTING ? POLL_OUT : POLL_IN);
    if (rc == 0)
        loop_timer_set(l->o.loop, &l->timer, PEER_LINK_PING_MS);
    return rc;
}

int peer_link_dial(const struct peer_link_options *o, const struct net_addr *to, uint64_t peer,
                   struct peer_link **ret_link)
{
    struct peer_link *l;
    int fd, rc = make(o, peer, true, &l);
    if (rc < 0)
        return rc;
    l->state = CONNECTING;
    rc = o->net.ops->connect(o->net.ctx, to, &fd);
    if (rc == 0 && (rc = attach(l, fd)) < 0)
        o->net.ops->close(o->net.ctx, fd);
    if (rc < 0)
        peer_link_free(l);
    else
        *ret_link = l;
    return rc;
}

int peer_link_accept(const struct peer_link_options *o, int fd, struct peer_link **ret_link)
{
    struct peer_link *l;
    int rc = make(o, 0, false, &l);
    if (rc < 0)
        return rc;
    l->state = GREETING;
    if ((rc = attach(l, fd)) < 0)
        peer_link_free(l);
    else
        *ret_link = l;
    return rc;
}

void peer_link_free(struct peer_link *l)
{
    if (!l || l->freed)
        return;
    enter(l);
    release(l);
    l->freed = true;
    leave(l);
}

static int enqueue(struct peer_link *l, const struct str *parts, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += parts[i].n;
    if (l->state != OPEN)
        return -E_CLOSED;
    if (size > PEER_LINK_MESSAGE_MAX)
        return -E_TOO_LARGE;
    if (buf_len(&l->out) + size > PEER_LINK_QUEUE_BYTES)
        return -E_BUSY;
    if (!buf_reserve(&l->out, FRAME_HEAD + size)) {
        l->out.failed = false;
        return -E_NOMEM;
    }
    frame_head(&l->out, size, MESSAGE);
    for (size_t i = 0; i < count; i++)
        buf_append_str(&l->out, parts[i]);
    return 0;
}

int peer_link_send(struct peer_link *l, const struct str *parts, size_t count)
{
    lock(l->o.group);
    const int rc = enqueue(l, parts, count);
    unlock(l->o.group);
    if (rc == 0)
        loop_defer(l->o.loop, &l->send);
    return rc;
}

void peer_link_group_init(struct peer_link_group *g)
{
    pthread_mutexattr_t recursive;
    pthread_mutexattr_init(&recursive);
    pthread_mutexattr_settype(&recursive, PTHREAD_MUTEX_RECURSIVE);
    pthread_mutex_init(&g->lock, &recursive);
    pthread_mutexattr_destroy(&recursive);
    list_init(&g->links);
}

/* The loop is not touched. Its next write sends the rest, or meets the same error. */
void peer_link_group_send(struct peer_link_group *g, uint64_t peer, struct str message)
{
    struct peer_link *l;
    lock(g);
    LIST_EACH(l, &g->links, in_group) {
        if (l->peer != peer)
            continue;
        enqueue(l, &message, 1); /* if the queue is full, what it holds serves as well */
        do
            fill(l);
        while (flush(l, l->heard_ms) > 0);
    }
    unlock(g);
}

bool peer_link_is_open(const struct peer_link *l)
{
    return l->state == OPEN;
}

void peer_link_set_handlers(struct peer_link *l, const struct peer_link_handlers *handlers)
{
    l->o.handlers = handlers;
}
