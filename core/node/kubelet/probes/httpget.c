/*
 * A connection of a probe: connect, then for httpGet one request and the status line of its answer, of a
 * redirect also its head and body.
 *
 *   CONNECTING --connected--> (HANDSHAKE) --> ANSWER --status line--> LINGER --end or a moment--> done
 *
 * The status decides. The rest of the answer is read for a moment, so that the server is not cut
 * off while it writes; a server that keeps the connection open is not waited for.
 */
#include "node/kubelet/context.h"
#include "node/kubelet/probes/action_int.h"

#include "lib/base/str_buffer.h"
#include "lib/net/http/http1.h"

enum { ANSWER_BYTES = 10 * 1024, LINGER_MS = 100, MESSAGE_BYTES = 256 };

enum stage { STAGE_CONNECTING, STAGE_HANDSHAKE, STAGE_ANSWER, STAGE_LINGER };

struct httpget {
    struct node *node;
    int fd;
    struct loop_fd watch;
    struct loop_timer linger;
    enum stage stage;
    struct tls *tls;
    bool wants_tls, only_connect;
    struct buf out, in;
    struct http1 *redirect; /* reads the body of one */
    struct buf body;
    struct net_addr to;
    httpget_done_fn *done;
    void *ctx;
    int status;
    int refused; /* connecting failed at once, with this */
};

static void on_ready(void *ctx, unsigned events);

static void fail(struct httpget *h, const char *why)
{
    const struct httpget_answer a = {.failure = why};
    h->done(h->ctx, &a); /* frees h */
}

static void answered(struct httpget *h)
{
    const struct httpget_answer a = {.status = h->status, .head = buf_str(&h->in), .body = buf_str(&h->body)};
    h->done(h->ctx, &a); /* frees h */
}

static void refused(struct httpget *h, int rc)
{
    char text[MESSAGE_BYTES], at[NET_ADDR_TEXT];
    const char *why = rc == -E_UNAVAILABLE ? "connection refused" : err_text(rc);
    str_shorten_format(text, sizeof text, "dial tcp %s: connect: %s", net_addr_format(&h->to, true, at), why);
    fail(h, text);
}

static void on_linger(void *ctx)
{
    struct httpget *h = ctx;
    if (h->refused)
        refused(h, h->refused);
    else
        answered(h);
}

/* ---- the answer ---- */

/* "HTTP/1.1 200 OK": 0 and the status, -E_AGAIN while the line is not complete. */
static int parse_status(struct str text, int *ret_status)
{
    ptrdiff_t line = str_find_byte(text, '\n');
    int64_t status;
    if (line < 0)
        return text.n >= ANSWER_BYTES ? -E_SYNTAX : -E_AGAIN;
    if (line < 12 || !str_starts(text, STR("HTTP/1.")) || text.p[8] != ' ')
        return -E_SYNTAX;
    if (str_to_i64(str_make(text.p + 9, 3), &status) < 0 || status < 100 || status > 999)
        return -E_SYNTAX;
    *ret_status = (int)status;
    return 0;
}

static void redirect_head(void *ctx, const struct http_head *head)
{
    (void)ctx;
    (void)head;
}

static void redirect_body(void *ctx, struct str bytes)
{
    struct httpget *h = ctx;
    size_t room = ANSWER_BYTES - buf_len(&h->body);
    buf_append(&h->body, bytes.p, bytes.n < room ? bytes.n : room);
}

static void redirect_end(void *ctx)
{
    struct httpget *h = ctx;
    loop_timer_set(h->node->loop, &h->linger, 0);
}

/* The body is only quoted in a warning, so a malformed one just ends early. */
static void read_redirect(struct httpget *h, struct str bytes)
{
    size_t taken;
    bool upgraded;
    struct err err = {0};
    if (http1_feed(h->redirect, bytes, &taken, &upgraded, &err) == 0 && taken == bytes.n)
        return;
    http1_free(h->redirect);
    h->redirect = NULL;
    redirect_end(h);
}

/* False: it is no HTTP, and h is gone. */
static bool judge(struct httpget *h)
{
    static const struct http1_handlers handlers = {redirect_head, redirect_body, redirect_end};
    struct str in = buf_str(&h->in);
    int status = 0, rc;
    while ((rc = parse_status(in, &status)) == 0 && status < 200 && status != 101) { /* such as Early Hints */
        ptrdiff_t end = str_find(in, STR("\r\n\r\n"));
        if (end < 0)
            return true;
        buf_consume(&h->in, (size_t)end + 4);
        in = buf_str(&h->in);
    }
    if (rc < 0 && rc != -E_AGAIN) {
        fail(h, "net/http: malformed HTTP response");
        return false;
    }
    h->status = rc == 0 ? status : 0;
    bool redirect = h->status / 100 == 3;
    if (rc == -E_AGAIN || (redirect && in.n < ANSWER_BYTES && str_find(in, STR("\r\n\r\n")) < 0))
        return true;
    h->stage = STAGE_LINGER;
    loop_timer_set(h->node->loop, &h->linger, LINGER_MS);
    if (redirect && http1_new(false, &handlers, h, &h->redirect) == 0)
        read_redirect(h, in);
    return true;
}

static void closed(struct httpget *h)
{
    if (h->stage == STAGE_LINGER || h->status)
        answered(h);
    else
        fail(h, "EOF: the server closed the connection without a response");
}

/* ---- bytes ---- */

static bool take_plain(struct httpget *h, const char *p, size_t n)
{
    size_t room = ANSWER_BYTES - buf_len(&h->in);
    buf_append(&h->in, p, n < room ? n : room);
    if (h->redirect)
        read_redirect(h, str_make(p, n));
    return h->stage != STAGE_ANSWER || judge(h);
}

/* Moves what TLS can give. False when the connection is over (h may be gone). */
static bool pump_tls(struct httpget *h)
{
    char plain[4096];
    struct err err = {0};
    if (h->stage == STAGE_HANDSHAKE) {
        int rc = tls_handshake(h->tls, &err);
        if (rc == -E_AGAIN)
            return true;
        if (rc < 0) {
            fail(h, err.text);
            return false;
        }
        h->stage = STAGE_ANSWER;
    }
    for (;;) {
        ssize_t n = tls_read(h->tls, plain, sizeof plain);
        if (n == -E_AGAIN)
            return true;
        if (n <= 0) {
            closed(h);
            return false;
        }
        if (!take_plain(h, plain, (size_t)n))
            return false;
    }
}

static bool read_some(struct httpget *h)
{
    char chunk[4096];
    const struct net *net = &h->node->o.net;
    for (int turns = 0; turns < 8; turns++) {
        ssize_t n = net->ops->read(net->ctx, h->fd, chunk, sizeof chunk);
        if (n == -E_AGAIN)
            return true;
        if (n <= 0) {
            closed(h);
            return false;
        }
        if (!h->tls) {
            if (!take_plain(h, chunk, (size_t)n))
                return false;
        } else if (tls_feed(h->tls, str_make(chunk, (size_t)n)) < 0) {
            fail(h, "TLS: malformed data");
            return false;
        } else if (!pump_tls(h)) {
            return false;
        }
    }
    return true;
}

/* TLS takes a large request in pieces, as its output drains. */
static int encrypt_some(struct httpget *h)
{
    const struct str rest = buf_str(&h->out);
    if (!h->tls || h->stage == STAGE_HANDSHAKE || !rest.n)
        return 0;
    ssize_t n = tls_write(h->tls, rest.p, rest.n);
    if (n > 0)
        buf_consume(&h->out, (size_t)n);
    return n >= 0 || n == -E_AGAIN ? 0 : (int)n;
}

static bool write_some(struct httpget *h)
{
    const struct net *net = &h->node->o.net;
    struct buf *out = h->tls ? tls_output(h->tls) : &h->out;
    for (;;) {
        ssize_t n = encrypt_some(h);
        struct str s = buf_str(out);
        if (n == 0 && !s.n)
            break;
        if (n == 0)
            n = net->ops->write(net->ctx, h->fd, s.p, s.n);
        if (n == -E_AGAIN)
            break;
        if (n <= 0) {
            closed(h);
            return false;
        }
        buf_consume(out, (size_t)n);
    }
    loop_fd_set(h->node->loop, &h->watch, buf_len(out) ? POLL_IN | POLL_OUT : POLL_IN);
    return true;
}

/* ---- beginning ---- */

static int begin_tls(struct httpget *h)
{
    h->stage = STAGE_HANDSHAKE;
    return actions_tls_new(h->node->actions, &h->tls);
}

static void on_ready(void *ctx, unsigned events)
{
    struct httpget *h = ctx;
    const struct net *net = &h->node->o.net;
    (void)events;
    if (h->stage == STAGE_CONNECTING) {
        int rc = net->ops->connect_result(net->ctx, h->fd);
        if (rc == 0 && h->only_connect) {
            answered(h);
            return;
        }
        h->stage = STAGE_ANSWER;
        if (rc == 0 && h->wants_tls)
            rc = begin_tls(h);
        if (rc < 0) {
            refused(h, rc);
            return;
        }
        if (h->tls && !pump_tls(h))
            return;
    } else if (!read_some(h)) {
        return;
    }
    (void)write_some(h);
}

int httpget_start(const struct httpget_request *r, httpget_done_fn *done, void *ctx, struct httpget **ret)
{
    const struct net *net = &r->node->o.net;
    struct httpget *h = mem_zalloc(sizeof *h);
    if (!h)
        return -E_NOMEM;
    h->node = r->node;
    h->fd = -1;
    h->to = r->to;
    h->wants_tls = r->tls;
    h->only_connect = r->head.p == NULL;
    h->done = done;
    h->ctx = ctx;
    buf_init(&h->out, r->head.n + 1);
    buf_init(&h->in, ANSWER_BYTES);
    buf_init(&h->body, ANSWER_BYTES);
    buf_append_str(&h->out, r->head);
    loop_fd_init(&h->watch, on_ready, h);
    loop_timer_init(&h->linger, on_linger, h);
    int rc = h->out.failed ? -E_NOMEM : 0;
    if (rc == 0 && (h->refused = net->ops->connect(net->ctx, &r->to, &h->fd)) < 0)
        loop_timer_set(r->node->loop, &h->linger, 0);
    else if (rc == 0)
        rc = loop_fd_add(r->node->loop, &h->watch, h->fd, POLL_OUT);
    if (rc < 0) {
        httpget_free(h);
        return rc;
    }
    *ret = h;
    return 0;
}

void httpget_free(struct httpget *h)
{
    if (!h)
        return;
    const struct net *net = &h->node->o.net;
    loop_timer_cancel(h->node->loop, &h->linger);
    loop_fd_remove(h->node->loop, &h->watch);
    if (h->fd >= 0)
        net->ops->close(net->ctx, h->fd);
    if (h->tls)
        tls_free(h->tls);
    buf_done(&h->out);
    buf_done(&h->in);
    buf_done(&h->body);
    if (h->redirect)
        http1_free(h->redirect);
    mem_free(h);
}
