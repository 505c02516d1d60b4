/*
 * See http2_client.h. nghttp2 owns frames, HPACK and windows. Nothing is sent from within its
 * callbacks: `flush` does it once a turn.
 *
 * A stream is freed when both its owner and nghttp2 have let go of it.
 */
#include "lib/net/http/http2_client.h"

#include "lib/base/list.h"
#include "lib/base/str_buffer.h"
#include "lib/net/http/http2_mem.h"

/* What the server may send ahead. A small response waits behind at most that much of a list. */
enum { STREAM_WINDOW = 256 * 1024, CONNECTION_WINDOW = 2 * STREAM_WINDOW };
enum { PSEUDO_HEADERS = 4, HEADERS_MAX = 16, MESSAGE_BYTES = 400 };

struct http2_client {
    struct http2_client_options o;
    struct conn *conn; /* NULL: lost */
    nghttp2_session *session;
    struct list streams;
    uint32_t stream_count; /* that nghttp2 has */
    struct loop_task flush;
    struct loop_timer close; /* when it is idle or broken */
    uint64_t reads;
    unsigned depth; /* callbacks under way */
    bool retired, broken, freed;
};

struct http2_stream {
    struct list link; /* empty: nghttp2 has let go */
    struct http2_client *client;
    struct loop *loop;
    const struct http_call_handlers *handlers; /* NULL: it has ended, or was freed */
    void *ctx;
    int32_t id;
    int status;
    bool complete, progressed, freed;
    struct buf body;
    struct loop_timer timer;
    int64_t deadline_ms; /* of one with a timeout */
    int stall_ms, silent_samples;
    struct conn_sample sample;
    uint64_t reads; /* of the client, at its start or last progress */
};

static void flush_soon(struct http2_client *c)
{
    if (c->conn)
        loop_defer(c->o.loop, &c->flush);
}

static void break_off(struct http2_client *c)
{
    c->broken = true;
    loop_timer_set(c->o.loop, &c->close, 0);
}

static void close_if_idle(struct http2_client *c)
{
    if (!c->stream_count && c->conn && !c->broken)
        loop_timer_set(c->o.loop, &c->close, c->retired ? 0 : c->o.idle_ms);
}

static void destroy(struct http2_client *c)
{
    struct http2_stream *s;
    while ((s = LIST_FIRST(&c->streams, struct http2_stream, link))) {
        ASSERT(s->freed);
        list_remove(&s->link);
        mem_free(s);
    }
    loop_task_cancel(&c->flush);
    loop_timer_cancel(c->o.loop, &c->close);
    conn_free(c->conn);
    nghttp2_session_del(c->session);
    mem_free(c);
}

static void leave(struct http2_client *c)
{
    if (--c->depth == 0 && c->freed)
        destroy(c);
}

/* ---- streams ---- */

/* The owner may free it. */
static void tell_end(struct http2_stream *s, int rc, const char *message)
{
    const struct http_call_handlers *h = s->handlers;
    s->handlers = NULL;
    loop_timer_cancel(s->loop, &s->timer);
    if (h)
        h->end(s->ctx, rc, message);
}

static void stream_closed(struct http2_stream *s, int rc, const char *message)
{
    list_remove(&s->link);
    s->client->stream_count--;
    close_if_idle(s->client);
    if (s->freed)
        mem_free(s);
    else
        tell_end(s, rc, message);
}

void http2_stream_free(struct http2_stream *s)
{
    if (!s)
        return;
    s->handlers = NULL;
    s->freed = true;
    loop_timer_cancel(s->loop, &s->timer);
    buf_done(&s->body);
    if (list_empty(&s->link)) {
        mem_free(s);
        return;
    }
    struct http2_client *c = s->client;
    if (nghttp2_submit_rst_stream(c->session, NGHTTP2_FLAG_NONE, s->id, NGHTTP2_CANCEL) < 0)
        break_off(c);
    flush_soon(c);
}

/* Tells a slow server from a dead connection: the acknowledgement counts as a read. */
static void ping_if_silent(struct http2_stream *s)
{
    struct http2_client *c = s->client;
    if (c->reads != s->reads)
        return;
    if (nghttp2_submit_ping(c->session, NGHTTP2_FLAG_NONE, NULL) < 0)
        break_off(c);
    flush_soon(c);
}

static void on_timer(void *ctx)
{
    struct http2_stream *s = ctx;
    struct http2_client *c = s->client;
    if (s->stall_ms) {
        const bool sending = !s->status && conn_output_advanced(c->conn, &s->sample);
        s->silent_samples = s->progressed || sending ? 0 : s->silent_samples + 1;
        s->progressed = false;
        if (s->silent_samples == CONN_SAMPLES / 2)
            ping_if_silent(s);
        if (s->silent_samples < CONN_SAMPLES) {
            loop_timer_set(s->loop, &s->timer, s->stall_ms / CONN_SAMPLES);
            return;
        }
    } else if (loop_now_ms(s->loop) < s->deadline_ms) {
        ping_if_silent(s);
        loop_timer_set(s->loop, &s->timer, s->deadline_ms - loop_now_ms(s->loop));
        return;
    }
    if (c->reads == s->reads)
        break_off(c);
    tell_end(s, -E_TIMEOUT, "timed out waiting for the complete response");
}

static struct http2_stream *progress_of(nghttp2_session *session, int32_t id)
{
    struct http2_stream *s = nghttp2_session_get_stream_user_data(session, id);
    if (!s || !s->handlers)
        return NULL;
    s->progressed = true;
    s->reads = s->client->reads;
    return s;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *user)
{
    struct http2_stream *s = progress_of(session, frame->hd.stream_id);
    uint64_t status;
    (void)flags, (void)user;
    if (!s || s->status || !str_is(str_make(name, name_bytes), ":status"))
        return 0;
    if (str_to_u64(str_make(value, value_bytes), &status) < 0 || status < 100)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    if (status >= 200) {
        s->status = (int)status; /* nghttp2 has checked that it has three digits */
        s->handlers->head(s->ctx, &(struct http_head){.status = s->status});
    }
    return 0;
}

static int on_chunk(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                    size_t size, void *user)
{
    struct http2_stream *s = progress_of(session, id);
    (void)flags, (void)user;
    if (s)
        s->handlers->body(s->ctx, str_make(data, size));
    return 0;
}

/* A server may respond before it has read the request, and the stream then stays open. */
static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    const bool last = (frame->hd.type == NGHTTP2_DATA || frame->hd.type == NGHTTP2_HEADERS) &&
                      frame->hd.flags & NGHTTP2_FLAG_END_STREAM;
    struct http2_stream *s = last ? progress_of(session, frame->hd.stream_id) : NULL;
    (void)user;
    if (s)
        s->complete = true;
    if (s && !nghttp2_session_get_stream_local_close(session, s->id))
        tell_end(s, 0, "");
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
    struct http2_stream *s = nghttp2_session_get_stream_user_data(session, id);
    (void)user, (void)code;
    if (s)
        stream_closed(s, s->complete ? 0 : -E_CLOSED,
                      s->complete ? "" : "the server aborted the response");
    return 0;
}

static nghttp2_ssize on_read(nghttp2_session *session, int32_t id, uint8_t *to, size_t room,
                             uint32_t *flags, nghttp2_data_source *source, void *user)
{
    struct http2_stream *s = source->ptr;
    const size_t size = buf_len(&s->body) < room ? buf_len(&s->body) : room;
    (void)session, (void)id, (void)user;
    if (s->freed) /* a part of the body must not pass for all of it */
        return NGHTTP2_ERR_DEFERRED;
    memcpy(to, buf_str(&s->body).p, size);
    buf_consume(&s->body, size);
    s->progressed = true;
    if (!buf_len(&s->body)) {
        buf_done(&s->body);
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return (nghttp2_ssize)size;
}

static nghttp2_nv field(struct str name, struct str value)
{
    return (nghttp2_nv){(uint8_t *)name.p, (uint8_t *)value.p, name.n, value.n, 0};
}

/* nghttp2 copies the fields, and turns their names to lower case. */
static int32_t submit(struct http2_stream *s, const struct http_call_options *o)
{
    nghttp2_nv fields[PSEUDO_HEADERS + HEADERS_MAX] = {
        field(STR(":method"), str_of(o->method)), field(STR(":scheme"), STR("https")),
        field(STR(":authority"), str_of(o->host)), field(STR(":path"), str_of(o->target))};
    const nghttp2_data_provider2 body = {{.ptr = s}, on_read};
    ASSERT(o->header_count <= HEADERS_MAX && !o->streamed);
    for (size_t i = 0; i < o->header_count; i++)
        fields[PSEUDO_HEADERS + i] = field(o->headers[i].name, o->headers[i].value);
    return nghttp2_submit_request2(s->client->session, NULL, fields,
                                   PSEUDO_HEADERS + o->header_count, o->body.n ? &body : NULL, s);
}

int http2_stream_new(struct http2_client *c, const struct http_call_options *o, int stall_ms,
                     struct http2_stream **ret_stream)
{
    struct http2_stream *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct http2_stream){.client = c,
                               .loop = c->o.loop,
                               .handlers = o->handlers,
                               .ctx = o->ctx,
                               .deadline_ms = loop_now_ms(c->o.loop) + o->timeout_ms,
                               .stall_ms = stall_ms,
                               .reads = c->reads};
    buf_init(&s->body, o->body.n);
    buf_append_str(&s->body, o->body);
    s->id = s->body.failed ? NGHTTP2_ERR_NOMEM : submit(s, o);
    if (s->id < 0) {
        const int rc = s->id == NGHTTP2_ERR_NOMEM ? -E_NOMEM : -E_CLOSED;
        buf_done(&s->body);
        mem_free(s);
        return rc;
    }
    list_push_back(&c->streams, &s->link);
    c->stream_count++;
    loop_timer_cancel(c->o.loop, &c->close);
    loop_timer_init(&s->timer, on_timer, s);
    if (stall_ms || o->timeout_ms > 0)
        loop_timer_set(s->loop, &s->timer, stall_ms ? stall_ms / CONN_SAMPLES : o->timeout_ms / 2);
    flush_soon(c);
    *ret_stream = s;
    return 0;
}

/* ---- the connection ---- */

static void lose(struct http2_client *c, const char *message)
{
    char text[MESSAGE_BYTES];
    struct http2_stream *s;
    str_shorten(text, sizeof text, str_of(message)); /* it may be the connection's */
    loop_task_cancel(&c->flush);
    loop_timer_cancel(c->o.loop, &c->close);
    conn_free(c->conn);
    c->conn = NULL;
    c->depth++;
    while ((s = LIST_FIRST(&c->streams, struct http2_stream, link)))
        stream_closed(s, -E_CLOSED, text);
    if (!c->freed)
        c->o.closed(c->o.ctx);
    leave(c);
}

static void on_close_timer(void *ctx)
{
    lose(ctx, "the connection has stopped working");
}

static void flush(void *ctx)
{
    struct http2_client *c = ctx;
    struct buf frames CLEANUP_BUF;
    nghttp2_ssize size = 1;
    buf_init(&frames, CONN_OUTPUT_MAX);
    if (c->broken)
        return;
    c->depth++; /* sending a frame may close a stream */
    while (size > 0 && !c->freed && conn_unsent(c->conn) + buf_len(&frames) < CONN_HIGH) {
        const uint8_t *data;
        size = nghttp2_session_mem_send2(c->session, &data);
        if (size > 0)
            buf_append(&frames, data, (size_t)size);
    }
    if (size < 0 || frames.failed ||
        (buf_len(&frames) && conn_write(c->conn, buf_str(&frames)) < 0) ||
        (!nghttp2_session_want_read(c->session) && !nghttp2_session_want_write(c->session)))
        break_off(c);
    else if (size > 0 && conn_unsent(c->conn) <= CONN_LOW)
        flush_soon(c); /* `drained` will not come */
    leave(c);
}

static void on_data(void *ctx, struct str bytes)
{
    struct http2_client *c = ctx;
    c->reads++;
    c->depth++;
    if (!c->broken && nghttp2_session_mem_recv2(c->session, (const uint8_t *)bytes.p, bytes.n) < 0)
        break_off(c);
    flush_soon(c);
    leave(c);
}

static void on_drained(void *ctx)
{
    flush_soon(ctx);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    lose(ctx, rc && message[0] ? message : "the server closed the connection");
}

static int session_new(struct http2_client *c)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0}, {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW}};
    nghttp2_mem mem = http2_mem();
    nghttp2_session_callbacks *calls = NULL;
    int rc = nghttp2_session_callbacks_new(&calls);
    if (rc == 0) {
        nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_chunk);
        nghttp2_session_callbacks_set_on_frame_recv_callback(calls, on_frame);
        nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_stream_close);
        rc = nghttp2_session_client_new3(&c->session, calls, c, NULL, &mem);
    }
    nghttp2_session_callbacks_del(calls);
    if (rc == 0)
        rc = nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings,
                                     sizeof settings / sizeof settings[0]);
    if (rc == 0)
        rc = nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0,
                                                   CONNECTION_WINDOW);
    return rc < 0 ? -E_NOMEM : 0;
}

int http2_client_new(const struct http2_client_options *o, struct conn *conn,
                     struct http2_client **ret_client)
{
    static const struct conn_handlers handlers = {NULL, on_data, on_drained, on_closed};
    struct http2_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->o = *o;
    list_init(&c->streams);
    loop_task_init(&c->flush, flush, c);
    loop_timer_init(&c->close, on_close_timer, c);
    if (session_new(c) < 0) {
        destroy(c);
        return -E_NOMEM;
    }
    c->conn = conn;
    conn_deadline(conn, 0);
    conn_set_handlers(conn, &handlers, c);
    close_if_idle(c);
    flush_soon(c);
    *ret_client = c;
    return 0;
}

void http2_client_free(struct http2_client *c)
{
    if (!c)
        return;
    c->freed = true;
    if (!c->depth)
        destroy(c);
}

bool http2_client_has_room(const struct http2_client *c)
{
    return c->conn && !c->retired && !c->broken && !tls_outdated(conn_tls(c->conn)) &&
           nghttp2_session_check_request_allowed(c->session) &&
           c->stream_count < nghttp2_session_get_remote_settings(
                                 c->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS);
}

void http2_client_retire(struct http2_client *c)
{
    c->retired = true;
    close_if_idle(c);
}
