/* See shared_conn.h. A call lives until its stream is closed; a cancelled one has no handlers. */
#include "tests/bench/hollow/shared_conn.h"

#include <nghttp2/nghttp2.h>

#include "drivers/net/socket/socket.h"
#include "lib/base/assert.h"

enum { WINDOW_BYTES = 1 << 30, CREATED = 201 };

struct client_call {
    struct list link;
    struct shared_conn *shared_conn;
    struct client_handlers handlers;
    void *ctx;
    int32_t stream;
    struct loop_task unsent;
    size_t size, sent;
    char body[];
};

static void call_end(struct client_call *c, int rc)
{
    list_remove(&c->link);
    if (c->handlers.end)
        c->handlers.end(c->ctx, rc, rc < 0 ? err_text(rc) : "");
    mem_free(c);
}

static int on_header(nghttp2_session *s, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t size, uint8_t flags, void *ctx)
{
    struct client_call *c = nghttp2_session_get_stream_user_data(s, frame->hd.stream_id);
    int64_t status;
    (void)flags, (void)ctx;
    if (c && c->handlers.head && str_is(str_make((const char *)name, name_size), ":status") &&
        str_to_i64(str_make((const char *)value, size), &status) == 0)
        c->handlers.head(c->ctx, (int)status);
    return 0;
}

static int on_chunk(nghttp2_session *s, uint8_t flags, int32_t stream, const uint8_t *bytes,
                    size_t size, void *ctx)
{
    struct client_call *c = nghttp2_session_get_stream_user_data(s, stream);
    (void)flags, (void)ctx;
    if (c && c->handlers.data)
        c->handlers.data(c->ctx, str_make((const char *)bytes, size));
    return 0;
}

static int on_stream_close(nghttp2_session *s, int32_t stream, uint32_t error, void *ctx)
{
    struct client_call *c = nghttp2_session_get_stream_user_data(s, stream);
    (void)ctx;
    if (c)
        call_end(c, error ? -E_CLOSED : 0);
    return 0;
}

static ssize_t read_body(nghttp2_session *s, int32_t stream, uint8_t *to, size_t room,
                         uint32_t *flags, nghttp2_data_source *source, void *ctx)
{
    struct client_call *c = source->ptr;
    size_t size = c->size - c->sent < room ? c->size - c->sent : room;
    (void)s, (void)stream, (void)ctx;
    memcpy(to, c->body + c->sent, size);
    c->sent += size;
    if (c->sent == c->size)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)size;
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct shared_conn *t = ctx;
    struct client_call *c;
    (void)rc, (void)message;
    conn_free(t->conn);
    nghttp2_session_del(t->session);
    t->conn = NULL;
    t->session = NULL;
    LIST_EACH (c, &t->calls, link)
        c->stream = 0; /* those that their handlers add are of the next connection */
    while ((c = LIST_FIRST(&t->calls, struct client_call, link)) && !c->stream)
        call_end(c, -E_CLOSED);
}

static void flush(void *ctx)
{
    struct shared_conn *t = ctx;
    struct buf out CLEANUP_BUF = {0};
    const uint8_t *bytes;
    ssize_t size;
    if (!t->conn || !conn_is_open(t->conn))
        return;
    buf_init(&out, CONN_OUTPUT_MAX);
    while ((size = nghttp2_session_mem_send(t->session, &bytes)) > 0)
        buf_append_str(&out, str_make((const char *)bytes, (size_t)size));
    if (size < 0 || out.failed || (buf_len(&out) && conn_write(t->conn, buf_str(&out)) < 0))
        on_closed(t, -E_CLOSED, "");
}

static void on_data(void *ctx, struct str bytes)
{
    struct shared_conn *t = ctx;
    if (nghttp2_session_mem_recv(t->session, (const uint8_t *)bytes.p, bytes.n) < 0)
        on_closed(t, -E_CLOSED, "");
    else
        loop_timer_set(t->loop, &t->flush, 0);
}

static int open_session(struct shared_conn *t)
{
    static const struct conn_handlers handlers = {
        .opened = flush, .data = on_data, .closed = on_closed};
    static const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE,
                                                  WINDOW_BYTES};
    struct conn_options o = {.loop = t->loop,
                             .net = net_socket(),
                             .tls = t->tls,
                             .server_name = "127.0.0.1",
                             .handlers = &handlers,
                             .ctx = t};
    nghttp2_session_callbacks *callbacks;
    int rc = conn_connect(&o, t->server, &t->conn);
    if (rc < 0)
        return rc;
    rc = nghttp2_session_callbacks_new(&callbacks);
    ASSERT(rc == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_chunk);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    rc = nghttp2_session_client_new(&t->session, callbacks, t);
    ASSERT(rc == 0);
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_submit_settings(t->session, 0, &window, 1);
    nghttp2_session_set_local_window_size(t->session, 0, 0, WINDOW_BYTES);
    return 0;
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static int submit(struct client_call *c, const char *user, const struct client_request *r)
{
    struct shared_conn *t = c->shared_conn;
    nghttp2_data_provider body = {.source.ptr = c, .read_callback = read_body};
    const nghttp2_nv headers[] = {
        header(":method", r->method),
        header(":scheme", "https"),
        header(":authority", "127.0.0.1"),
        header(":path", r->path),
        header("accept", r->accept ? r->accept : "application/json"),
        header("content-type", r->content_type ? r->content_type : "application/json"),
        header("user-agent", "keelson-node/hollow"),
        header("impersonate-user", user),
        header("impersonate-group", "system:nodes"),
    };
    int rc = t->conn ? 0 : open_session(t);
    if (rc < 0)
        return rc;
    if (c->size)
        memcpy(c->body, r->body.p, c->size);
    c->stream = nghttp2_submit_request(
        t->session, NULL, headers, sizeof headers / sizeof headers[0], c->size ? &body : NULL, c);
    if (c->stream < 0)
        return -E_CLOSED;
    list_push_back(&t->calls, &c->link);
    loop_timer_set(t->loop, &t->flush, 0);
    return 0;
}

static void answer_unsent(void *ctx)
{
    struct client_call *c = ctx;
    if (c->handlers.head)
        c->handlers.head(c->ctx, CREATED);
    call_end(c, 0);
}

int shared_conn_send(struct shared_conn *t, const char *user, const struct client_request *r,
                     const struct client_handlers *h, void *ctx, struct client_call **ret_call)
{
    size_t size = r ? r->body.n : 0;
    struct client_call *c = mem_alloc(sizeof *c + size);
    if (!c)
        return -E_NOMEM;
    *c = (struct client_call){.shared_conn = t, .handlers = *h, .ctx = ctx, .size = size};
    list_init(&c->link);
    loop_task_init(&c->unsent, answer_unsent, c);
    if (!r)
        loop_defer(t->loop, &c->unsent);
    int rc = r ? submit(c, user, r) : 0;
    if (rc < 0)
        mem_free(c);
    else
        *ret_call = c;
    return rc;
}

void shared_conn_cancel(void *self, struct client_call *call)
{
    struct shared_conn *t = call->shared_conn;
    (void)self;
    call->handlers = (struct client_handlers){0};
    if (!call->stream)
        return;
    nghttp2_submit_rst_stream(t->session, 0, call->stream, NGHTTP2_CANCEL);
    loop_timer_set(t->loop, &t->flush, 0);
}

void shared_conn_init(struct shared_conn *t, struct loop *loop, struct tls_context *tls,
                      const struct net_addr *server)
{
    *t = (struct shared_conn){.loop = loop, .tls = tls, .server = server};
    list_init(&t->calls);
    loop_timer_init(&t->flush, flush, t);
}
