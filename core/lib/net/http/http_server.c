/*
 * The HTTP server: accepting and reading; HTTP/1.1 here, HTTP/2 in http2.c. See http_server.h.
 *
 *   idle --first byte--> head --begin--> body --complete--> answering --end--> idle
 *
 * The body and the answer may overlap. Bytes of the next request that come while one is being
 * answered are given back to the connection, which pauses (conn_unread): one request at a time.
 */
#include <time.h>

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/net/http/http2.h"
#include "lib/net/http/http_pools.h"
#include "lib/net/http/http_refusals.h"
#include "lib/net/http/http_upgrade.h"

enum {
    HEAD_MS = 10 * 1000,  /* for a whole head */
    IDLE_MS = 180 * 1000, /* between requests; Go's clients drop theirs after 90 s */
    BODY_MS = 30 * 1000,  /* for each BODY_STEP; outlasts a few TCP retransmissions */
    BODY_STEP = 4096,
    ACCEPTS_A_TURN = 16,
    RETRY_MS = 100,
};

struct http_server {
    struct loop *loop;
    struct net net;
    struct tls_context *tls;
    struct conn_group *group;
    bool http2, any_upgrade, lenient;
    int head_ms;
    uint32_t streams;
    struct http_body_limit body_limit;
    const struct http_server_handlers *handlers;
    http_refusal_fn *refused; /* may be NULL */
    void *ctx;
    struct loop_fd listener;
    struct loop_timer retry;
    struct list requests;
    size_t count;
    struct conn_pools pools;
    int64_t date_s; /* of `date`, which each answer has */
    char date[80];
};

static void destroy(struct http_request *r)
{
    struct http_server *s = r->server;
    list_remove(&r->link);
    s->count--;
    http1_free(r->parser);
    http2_free(r->h2);
    conn_free(r->conn);
    mem_free(r);
}

static void drop(struct http_request *r)
{
    if (r->active) {
        r->active = false;
        r->server->handlers->aborted(r->ctx, r);
    }
    if (r->reading) {
        conn_free(r->conn);
        r->conn = NULL;
    } else {
        destroy(r);
    }
}

/* A client that is still reading a response may be waiting for it before it sends more. */
static void body_deadline(struct http_request *r, bool expected)
{
    r->body_since = 0;
    conn_progress_deadline(r->conn, expected ? r->server->body_limit.ms : 0, CONN_SENDING);
}

/* ---- the parser's events ---- */

static void on_head(void *ctx, const struct http_head *head)
{
    struct http_request *r = ctx;
    r->active = true;
    r->in_head = false;
    r->ctx = NULL;
    r->body_done = r->replied = r->chunked = r->bodiless = r->paused = false;
    r->upgrading = head->upgrade;
    r->head_only = cstr_eq(head->method, "HEAD");
    r->http10 = head->minor == 0;
    r->close = !head->keep_alive || head->upgrade;
    r->last = !head->keep_alive && !head->upgrade && !head->has_body && !conn_tls(r->conn);
    body_deadline(r, head->has_body);
    if (head->expect_continue && head->has_body &&
        conn_write(r->conn, STR("HTTP/1.1 100 Continue\r\n\r\n")) < 0)
        r->close = true;
    r->server->handlers->begin(r->server->ctx, r, head);
}

static void on_body(void *ctx, struct str bytes)
{
    struct http_request *r = ctx;
    if (!r->active || !r->conn)
        return;
    r->body_since += bytes.n;
    if (r->body_since >= r->server->body_limit.bytes && !r->paused)
        body_deadline(r, true);
    if (r->server->handlers->body)
        r->server->handlers->body(r->ctx, r, bytes);
}

static void on_end(void *ctx)
{
    struct http_request *r = ctx;
    r->body_done = true;
    if (!r->active || !r->conn)
        return;
    conn_deadline(r->conn, 0);
    if (r->server->handlers->complete)
        r->server->handlers->complete(r->ctx, r);
}

static const struct http1_handlers parser_handlers = {on_head, on_body, on_end};

/* ---- the connection's events ---- */

void http_server_observe_refusals(struct http_server *s, http_refusal_fn *observer)
{
    s->refused = observer;
}

void http_request_report_refusal(struct http_request *r, int status, const char *reason)
{
    const struct http_refusal refusal = {&r->peer, status, reason, r->active ? r->ctx : NULL};
    if (r->server->refused)
        r->server->refused(r->server->ctx, &refusal);
}

static void refuse(struct http_request *r, int rc, const char *why)
{
    char text[640];
    int status = rc == -E_TOO_LARGE ? 431 : rc == -E_UNSUPPORTED ? 501 : rc == -E_NOMEM ? 503 : 400;
    size_t n = strlen(why);
    STR_MUST_FORMAT(text, sizeof text,
                    "HTTP/1.1 %d %s\r\nContent-Type: text/plain\r\nContent-Length: %zu\r\nConnection: "
                    "close\r\n\r\n%s",
                    status, http_status_text(status), n, why);
    if (r->active || r->in_head) /* otherwise it already has its response */
        http_request_report_refusal(r, status, why);
    if (r->active) { /* in the middle of a body: the answer belongs to the application */
        drop(r);
        return;
    }
    if (conn_write(r->conn, str_of(text)) < 0)
        drop(r);
    else
        conn_finish(r->conn);
}

/* Feeds the parser message by message as long as none is being answered. */
static void read_messages(struct http_request *r, struct str bytes)
{
    struct err err = {0};
    bool upgraded;
    while (bytes.n && r->conn && conn_is_open(r->conn)) {
        if (r->active && r->body_done) {
            r->last = false;
            if (conn_unread(r->conn, bytes) < 0)
                drop(r);
            else
                conn_pause(r->conn, true);
            return;
        }
        if (!r->active && !r->in_head) { /* once: a trickle does not prolong it */
            r->in_head = true;
            conn_progress_deadline(r->conn, r->server->head_ms, CONN_SENDING); /* of the previous response */
        }
        size_t taken;
        int rc = http1_feed(r->parser, bytes, &taken, &upgraded, &err);
        bytes = str_make(bytes.p + taken, bytes.n - taken);
        if (r->taken && conn_unread(r->taken, bytes) < 0)
            log_warn("out of memory: a connection was handed over without its first bytes");
        if (!r->conn)
            return;
        if (rc < 0) {
            refuse(r, rc, err.text);
            return;
        }
    }
}

static void on_data(void *ctx, struct str bytes)
{
    struct http_request *r = ctx;
    if (!r->conn || !conn_is_open(r->conn))
        return;
    r->reading = true;
    if (r->h2 && http2_feed(r->h2, bytes) < 0)
        drop(r);
    else if (!r->h2)
        read_messages(r, bytes);
    r->reading = false;
    if (!r->conn)
        destroy(r);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    (void)rc;
    (void)message;
    drop(ctx);
}

static void on_opened(void *ctx)
{
    struct http_request *r = ctx;
    const char *protocol = conn_tls(r->conn) ? tls_alpn(conn_tls(r->conn)) : NULL;
    conn_deadline(r->conn, r->server->head_ms);
    conn_pools_identify_peer(&r->server->pools, r->conn);
    if (protocol && cstr_eq(protocol, "h2") && http2_new(r, &r->h2) < 0)
        drop(r);
}

static void on_drained(void *ctx)
{
    struct http_request *r = ctx;
    if (r->h2)
        http2_drained(r->h2);
    else if (r->active && r->server->handlers->drained)
        r->server->handlers->drained(r->ctx, r);
}

static const struct conn_handlers handlers = {on_opened, on_data, on_drained, on_closed};

/* ---- the end of a request ---- */

void http_request_over(struct http_request *r, bool give_up)
{
    bool again = !give_up && !r->close && r->body_done;
    r->active = false;
    if (!r->conn)
        return;
    if (r->stream) {
        http2_end(r, give_up);
        return;
    }
    if (give_up) {
        drop(r);
    } else if (again) {
        conn_progress_deadline(r->conn, IDLE_MS, CONN_SENDING);
        conn_pause(r->conn, false);
    } else if (r->last && !r->reading) {
        conn_finish_unheard(r->conn);
    } else {
        conn_finish(r->conn);
    }
}

void http_request_detach(struct http_request *r)
{
    r->active = false;
    if (r->reading)
        r->taken = r->conn;
    r->conn = NULL;
    if (!r->reading)
        destroy(r);
}

void http_request_set_ctx(struct http_request *r, void *ctx)
{
    r->ctx = ctx;
}

int http_request_peer_cert(struct http_request *r, struct cert_info *ret_info, struct err *err)
{
    struct tls *t = conn_tls(r->conn);
    return t ? tls_peer_cert(t, ret_info, err) : -E_NOT_FOUND;
}

const struct tls *http_request_tls(struct http_request *r)
{
    return conn_tls(r->conn);
}

bool http_request_peer_expired_cert(struct http_request *r, struct cert_info *ret_info)
{
    struct tls *t = conn_tls(r->conn);
    return t && tls_peer_expired_cert(t, ret_info);
}

const struct net_addr *http_request_peer(const struct http_request *r)
{
    return &r->peer;
}

int64_t http_request_connected_ms(const struct http_request *r)
{
    return r->connected_ms;
}

void http_request_pause(struct http_request *r, bool paused)
{
    if (!r->active || r->paused == paused || (paused && r->body_done))
        return;
    r->paused = paused;
    if (r->stream) {
        http2_pause(r, paused);
        return;
    }
    body_deadline(r, !paused && !r->body_done);
    conn_pause(r->conn, paused);
}

/* ---- accepting ---- */

int http_server_take(struct http_server *s, struct conn *c, const struct net_addr *peer, bool http2)
{
    struct http_request *r = mem_zalloc(sizeof *r);
    if (!r || http1_new(true, &parser_handlers, r, &r->parser) < 0) {
        mem_free(r);
        return -E_NOMEM;
    }
    if (s->any_upgrade)
        http1_allow_any_upgrade(r->parser);
    if (s->lenient)
        http1_set_lenient(r->parser);
    r->server = s;
    r->peer = *peer;
    r->connected_ms = loop_now_ms(s->loop);
    r->conn = c;
    conn_set_handlers(c, &handlers, r);
    list_push_back(&s->requests, &r->link);
    s->count++;
    conn_deadline(c, s->head_ms);
    if (http2 && http2_new(r, &r->h2) < 0)
        drop(r);
    return 0;
}

/* Takes fd over in every case. */
static int adopt(struct http_server *s, int fd, const struct net_addr *peer)
{
    struct conn_options o = {
        .loop = s->loop, .net = s->net, .tls = s->tls, .handshake_ms = s->head_ms, .group = s->group};
    struct conn *c;
    int rc = conn_adopt(&o, fd, &c);
    if (rc < 0)
        s->net.ops->close(s->net.ctx, fd);
    else if ((rc = conn_pools_add(&s->pools, c, peer)) < 0 || (rc = http_server_take(s, c, peer, s->http2)) < 0)
        conn_free(c);
    return rc;
}

/* Out of descriptors or memory: the backlog waits, and the loop does not spin. */
static void rest(struct http_server *s)
{
    loop_fd_set(s->loop, &s->listener, 0);
    loop_timer_set(s->loop, &s->retry, RETRY_MS);
}

static void on_listener(void *ctx, unsigned events)
{
    struct http_server *s = ctx;
    (void)events;
    for (int i = 0; i < ACCEPTS_A_TURN; i++) {
        struct net_addr peer;
        int fd;
        int rc = s->net.ops->accept(s->net.ctx, s->listener.fd, &fd, &peer);
        if (rc == -E_AGAIN || (rc == -E_LIMIT && conn_pools_free_descriptors(&s->pools)))
            return;
        if (rc == -E_LIMIT || rc == -E_NOMEM) {
            rest(s);
            return;
        }
        if (rc == 0 && adopt(s, fd, &peer) < 0) {
            rest(s);
            return;
        }
    }
}

static void on_retry(void *ctx)
{
    struct http_server *s = ctx;
    loop_fd_set(s->loop, &s->listener, POLL_IN);
}

int http_server_new(const struct http_server_options *o, struct http_server **ret_server)
{
    struct http_server *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->loop = o->loop;
    s->net = o->net;
    s->tls = o->tls;
    s->group = o->group;
    s->http2 = o->http2 && !o->tls;
    s->streams = o->streams;
    s->head_ms = o->head_ms ? o->head_ms : HEAD_MS;
    s->lenient = o->lenient;
    s->any_upgrade = o->any_upgrade;
    s->body_limit = o->body_limit.ms ? o->body_limit : (struct http_body_limit){BODY_STEP, BODY_MS};
    s->handlers = o->handlers;
    s->ctx = o->ctx;
    list_init(&s->requests);
    conn_pools_init(&s->pools, s->loop, (struct client_pool_reporter){0});
    loop_fd_init(&s->listener, on_listener, s);
    loop_timer_init(&s->retry, on_retry, s);
    int rc = o->listen_fd < 0 ? 0 : loop_fd_add(s->loop, &s->listener, o->listen_fd, POLL_IN);
    if (rc < 0) {
        mem_free(s);
        return rc;
    }
    *ret_server = s;
    return 0;
}

void http_server_free(struct http_server *s)
{
    if (!s)
        return;
    int fd = s->listener.fd;
    loop_fd_remove(s->loop, &s->listener);
    loop_timer_cancel(s->loop, &s->retry);
    if (fd >= 0)
        s->net.ops->close(s->net.ctx, fd);
    while (!list_empty(&s->requests)) {
        struct http_request *r = LIST_FIRST(&s->requests, struct http_request, link);
        ASSERT(!r->reading); /* not to be freed from inside its handlers */
        drop(r);
    }
    conn_pools_done(&s->pools);
    mem_free(s);
}

struct conn_pools *http_server_pools(struct http_server *s)
{
    return &s->pools;
}

struct conn *http_request_conn(const struct http_request *r)
{
    return r->conn;
}

void http_server_limit_unsent(struct http_server *s)
{
    struct http_request *r;
    LIST_EACH (r, &s->requests, link)
        if (r->h2 && r->conn)
            conn_set_owner_unsent(r->conn, http2_unsent(r->h2));
    conn_pools_limit_unsent(&s->pools);
}

size_t http_server_max_headers(const struct http_server *s)
{
    return s->lenient ? (size_t)HTTP_LENIENT_HEADER_COUNT : LIMIT_HEADER_COUNT;
}

uint32_t http_server_streams(const struct http_server *s)
{
    return s->streams;
}

struct http_body_limit http_server_body_limit(const struct http_server *s)
{
    return s->body_limit;
}

size_t http_server_connections(const struct http_server *s)
{
    return s->count;
}

void http_server_weigh(struct http_server *s, const struct http_weighing *w)
{
    struct http_request *r;
    LIST_EACH (r, &s->requests, link)
        w->each(w->ctx, r->conn, conn_unsent(r->conn) + (r->h2 ? http2_weigh(r->h2, w) : r->active ? w->holds(r->ctx) : 0));
}

struct str http_server_date(struct http_server *s)
{
    static const char days[] = "SunMonTueWedThuFriSat";
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    time_t now = (time_t)(loop_realtime_ns(s->loop) / 1000000000);
    struct tm t;
    if (now != s->date_s && gmtime_r(&now, &t)) { /* the C locale's names whatever strftime thinks */
        s->date_s = now;
        STR_MUST_FORMAT(s->date, sizeof s->date, "%.3s, %02d %.3s %04d %02d:%02d:%02d GMT", days + 3 * t.tm_wday, t.tm_mday,
                        months + 3 * t.tm_mon, t.tm_year + 1900, t.tm_hour, t.tm_min, t.tm_sec);
    }
    return str_of(s->date);
}

struct loop *http_server_loop(const struct http_server *s)
{
    return s->loop;
}

const struct http_server_handlers *http_server_handlers(const struct http_server *s, void **ret_ctx)
{
    *ret_ctx = s->ctx;
    return s->handlers;
}
