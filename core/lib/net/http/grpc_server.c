/* See grpc_server.h. A message on the wire: u8 compressed, u32 big-endian size, bytes. */
#include "lib/net/http/grpc_server.h"

#include <stdio.h>

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/net/http/http_server.h"

enum { HEAD = 5, STATUS_TEXT = 1024 };

struct grpc_server {
    struct http_server *http;
    const struct grpc_method *methods;
    const char *name;
    void *ctx;
    size_t receiving; /* bytes in all calls' `in` */
};

struct grpc_call {
    struct grpc_server *server;
    const struct grpc_method *method;
    struct http_request *request;
    struct buf in;
    void *ctx;
    bool replied, many;
    bool busy; /* inside a handler of ours: gone is freed behind it */
    bool over;
};

void grpc_call_set_ctx(struct grpc_call *c, void *ctx)
{
    c->ctx = ctx;
}

void *grpc_call_ctx(const struct grpc_call *c)
{
    return c->ctx;
}

const struct grpc_method *grpc_call_method(const struct grpc_call *c)
{
    return c->method;
}

static void release(struct grpc_call *c)
{
    c->over = true;
    if (c->busy)
        return;
    c->server->receiving -= buf_len(&c->in);
    buf_done(&c->in);
    mem_free(c);
}

/* ---- answering ---- */

static void reply(struct grpc_call *c)
{
    static const struct http_header type = {{"content-type", 12}, {"application/grpc", 16}};
    if (!c->replied)
        http_reply(c->request, 200, &type, 1, -1);
    c->replied = true;
}

void grpc_message_init(struct buf *b)
{
    buf_init(b, GRPC_ANSWER_MAX);
    buf_append(b, "\0\0\0\0", HEAD);
}

size_t grpc_unsent(const struct grpc_call *c)
{
    return http_reply_unsent(c->request);
}

static void finish_over_bound(struct grpc_call *c, enum grpc_status status, const char *what)
{
    char text[STATUS_TEXT];
    str_shorten_format(text, sizeof text, "%s: %s", c->server->name, what);
    grpc_finish(c, status, text);
}

bool grpc_send(struct grpc_call *c, struct buf *message)
{
    if (message->failed) {
        finish_over_bound(c, GRPC_RESOURCE_EXHAUSTED,
                    "the response is too large: use a limit");
        return false;
    }
    size_t n = buf_len(message) - HEAD;
    char *head = message->data + message->head;
    for (int i = 0; i < 4; i++)
        head[1 + i] = (char)(n >> (24 - 8 * i));
    reply(c);
    http_reply_give(c->request, message);
    return true;
}

/* The status message is percent-encoded, and printable ASCII. */
static struct str encode(const char *message, char *to)
{
    size_t n = 0;
    for (; *message && n + 4 < STATUS_TEXT; message++) {
        unsigned char byte = (unsigned char)*message;
        if (byte < 0x20 || byte > 0x7e || byte == '%')
            n += (size_t)snprintf(to + n, STATUS_TEXT - n, "%%%02X", byte);
        else
            to[n++] = (char)byte;
    }
    return str_make(to, n);
}

void grpc_finish(struct grpc_call *c, enum grpc_status status, const char *message)
{
    char text[STATUS_TEXT];
    const char number[] = {(char)('0' + status / 10), (char)('0' + status % 10)};
    struct http_header fields[] = {{STR("grpc-status"), str_make(number + (status < 10), 1 + (status >= 10))},
                                   {STR("grpc-message"), encode(message, text)}};
    reply(c);
    http_reply_trailers(c->request, fields, fields[1].value.n ? 2 : 1);
    http_reply_end(c->request);
    release(c);
}

void grpc_answer(struct grpc_call *c, struct buf *message)
{
    if (grpc_send(c, message))
        grpc_finish(c, GRPC_OK, "");
}

/* ---- receiving ---- */

static const struct grpc_method *find(const struct grpc_server *s, struct str path)
{
    for (const struct grpc_method *m = s->methods; m->path; m++)
        if (str_is(path, m->path))
            return m;
    return NULL;
}

static void on_begin(void *ctx, struct http_request *r, const struct http_head *head)
{
    struct grpc_server *s = ctx;
    struct str type = http_header_get(head, "content-type");
    if (!cstr_eq(head->method, "POST") || !str_starts(type, STR("application/grpc"))) {
        http_reply_whole(r, 415, "text/plain", STR("this port speaks gRPC\n"));
        return;
    }
    struct grpc_call *c = mem_zalloc(sizeof *c);
    if (!c) {
        http_reply_abort(r);
        return;
    }
    *c = (struct grpc_call){.server = s, .request = r, .method = find(s, head->target)};
    buf_init(&c->in, HEAD + GRPC_MESSAGE_MAX);
    http_request_set_ctx(r, c);
    if (!c->method) {
        grpc_finish(c, GRPC_UNIMPLEMENTED, "unknown service or method");
        return;
    }
    c->many = c->method->ended != NULL;
    if (c->many) {
        http_request_unhurried(r);
        reply(c); /* clients wait for the head of a stream */
    }
}

/* Takes a whole message from the front of *in: 1, 0: not all there yet, -E_*. */
static int take(struct str *in, struct str *ret_message)
{
    if (in->n < HEAD)
        return 0;
    const unsigned char *p = (const unsigned char *)in->p;
    uint32_t n = (uint32_t)p[1] << 24 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 8 | p[4];
    if (p[0])
        return -E_UNSUPPORTED;
    if (n > GRPC_MESSAGE_MAX)
        return -E_TOO_LARGE;
    if (in->n - HEAD < n)
        return 0;
    *ret_message = str_make(in->p + HEAD, n);
    *in = str_make(in->p + HEAD + n, in->n - HEAD - n);
    return 1;
}

static void refuse(struct grpc_call *c, int rc)
{
    if (rc == -E_TOO_LARGE)
        finish_over_bound(c, GRPC_INVALID_ARGUMENT, "request is too large");
    else if (rc == -E_UNSUPPORTED)
        grpc_finish(c, GRPC_UNIMPLEMENTED, "compressed messages are not supported");
    else if (rc == -E_BUSY)
        finish_over_bound(c, GRPC_RESOURCE_EXHAUSTED, "too many requests");
    else
        grpc_finish(c, GRPC_INTERNAL, "out of memory");
}

/* Of many messages: those that are whole in `bytes`; the rest is kept. */
static void give_many(struct grpc_call *c, struct str bytes)
{
    struct str message;
    int rc = 0;
    while (!c->over && (rc = take(&bytes, &message)) > 0)
        c->method->message(c->server->ctx, c, message);
    if (c->over)
        return;
    if (rc < 0)
        refuse(c, rc);
    else
        buf_append_str(&c->in, bytes);
}

static void on_body(void *ctx, struct http_request *r, struct str bytes)
{
    struct grpc_call *c = ctx;
    (void)r;
    size_t before = buf_len(&c->in);
    if (c->server->receiving + bytes.n > GRPC_RECEIVING_MAX) {
        refuse(c, -E_BUSY);
        return;
    }
    c->busy = true;
    if (c->many && before == 0) {
        give_many(c, bytes);
    } else {
        buf_append_str(&c->in, bytes);
        if (c->many && !c->in.failed) {
            struct buf all = c->in;
            buf_init(&c->in, HEAD + GRPC_MESSAGE_MAX);
            give_many(c, buf_str(&all));
            buf_done(&all);
        }
    }
    c->server->receiving += buf_len(&c->in) - before;
    c->busy = false;
    if (c->over)
        release(c);
    else if (c->in.failed)
        refuse(c, buf_len(&c->in) > HEAD + GRPC_MESSAGE_MAX / 2 ? -E_TOO_LARGE : -E_NOMEM);
}

static void on_complete(void *ctx, struct http_request *r)
{
    struct grpc_call *c = ctx;
    struct str in = buf_str(&c->in), message;
    (void)r;
    if (c->many) {
        c->method->ended(c->server->ctx, c);
        return;
    }
    int rc = take(&in, &message);
    if (rc < 0) {
        refuse(c, rc);
    } else if (rc == 0 || in.n) {
        grpc_finish(c, GRPC_INVALID_ARGUMENT, "expected exactly one complete message");
    } else {
        c->busy = true;
        c->method->message(c->server->ctx, c, message);
        c->busy = false;
        if (c->over) {
            release(c);
            return;
        }
        c->server->receiving -= buf_len(&c->in); /* what waits for the store holds no request */
        buf_done(&c->in);
        buf_init(&c->in, HEAD);
    }
}

static void on_aborted(void *ctx, struct http_request *r)
{
    struct grpc_call *c = ctx;
    (void)r;
    if (!c) /* refused before it became a call */
        return;
    if (c->method && c->method->gone)
        c->method->gone(c->server->ctx, c);
    release(c);
}

static void on_drained(void *ctx, struct http_request *r)
{
    struct grpc_call *c = ctx;
    (void)r;
    if (c && c->method->drained)
        c->method->drained(c->server->ctx, c);
}

/* ---- the server ---- */

int grpc_server_new(struct loop *loop, struct net net, int listen_fd, const struct grpc_method *methods,
                    const char *name, void *ctx, struct grpc_server **ret_server)
{
    static const struct http_server_handlers handlers = {on_begin, on_body, on_complete, on_aborted,
                                                         on_drained};
    struct grpc_server *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct grpc_server){.methods = methods, .name = name, .ctx = ctx};
    struct http_server_options o = {.loop = loop,
                                    .net = net,
                                    .http2 = true,
                                    .streams = GRPC_STREAMS,
                                    .listen_fd = listen_fd,
                                    .handlers = &handlers,
                                    .ctx = s};
    int rc = http_server_new(&o, &s->http);
    if (rc < 0) {
        mem_free(s);
        return rc;
    }
    *ret_server = s;
    return 0;
}

void grpc_server_free(struct grpc_server *s)
{
    if (!s)
        return;
    http_server_free(s->http);
    mem_free(s);
}
