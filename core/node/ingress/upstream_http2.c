/*
 * HTTP/2 to backends, over nghttp2: requests share a session, each with its own window. A stream is
 * the session's until nghttp2 closes it; its exchange may leave before. Frames are sent only from
 * `flush`, so nghttp2 is never entered twice. A stream that the backend refused, or that lay beyond
 * its GOAWAY, counts as not sent.
 *
 * Responses are validated here, since nghttp2 would refuse one for a stray Keep-Alive or Upgrade.
 */
#include "lib/net/http/http2_mem.h"
#include "node/ingress/ingress_int.h"

enum { STREAMS = 100, STREAM_WINDOW = 256 * 1024, SESSION_WINDOW = 4 * 1024 * 1024, PSEUDO = 5 };

struct session {
    struct list link, streams;
    struct endpoint *endpoint;
    struct conn *conn;
    nghttp2_session *h2;
    struct loop_task flush;
    size_t count;
    int64_t connected_ms;
    bool used;         /* a response has come */
    struct arena text; /* of the one header block that is being received */
    struct buf fields; /* its struct http_header */
    struct http_head head;
};

struct stream {
    struct list link;
    struct session *session;
    struct exchange *exchange; /* NULL: it has left */
    int32_t id;
    struct buf out;
    size_t uncredited;
    int64_t left;        /* of the response's Content-Length; -1: it has none */
    bool last, answered; /* the request, the response is complete */
};

static void flush_soon(struct session *s)
{
    loop_defer(s->endpoint->ingress->loop, &s->flush);
}

static void stream_end(struct stream *t, int rc, const char *message, bool refused)
{
    struct exchange *x = t->exchange;
    t->session->count--;
    list_remove(&t->link);
    buf_done(&t->out);
    mem_free(t);
    if (!x)
        return;
    x->call = NULL;
    x->sent &= !refused;
    exchange_ended(x, rc, message);
}

static void session_end(void *ctx, int rc, const char *message)
{
    struct session *s = ctx;
    const struct stream *first = LIST_FIRST(&s->streams, struct stream, link);
    if (first && first->exchange && !first->exchange->sent)
        backend_tls_failed(s->endpoint->ingress, first->exchange->backend, rc, message);
    list_remove(&s->link);
    while (!list_empty(&s->streams))
        stream_end(LIST_FIRST(&s->streams, struct stream, link), rc < 0 ? rc : -E_CLOSED, message,
                   false);
    loop_task_cancel(&s->flush);
    nghttp2_session_del(s->h2);
    conn_free(s->conn);
    endpoint_unref(s->endpoint);
    arena_done(&s->text);
    buf_done(&s->fields);
    mem_free(s);
}

void upstream_http2_close_idle(struct endpoint *e)
{
    for (int tls = 0; tls < 2; tls++)
        for (struct list *at = e->sessions[tls].next; at != &e->sessions[tls];) {
            struct session *s = LIST_OF(at, struct session, link);
            at = at->next;
            if (e->ingress->exchanges) /* one of them may be calling from within nghttp2 */
                flush_soon(s);
            else
                session_end(s, 0, NULL);
        }
}

static void flush(void *ctx)
{
    struct session *s = ctx;
    nghttp2_ssize n = conn_is_open(s->conn);
    while (n > 0 && conn_unsent(s->conn) < CONN_HIGH) {
        const uint8_t *data;
        n = nghttp2_session_mem_send2(s->h2, &data);
        if (n > 0 && conn_write(s->conn, str_make(data, (size_t)n)) < 0)
            n = -1;
    }
    if (n < 0 || (!s->count && !s->endpoint->listed) ||
        !(nghttp2_session_want_read(s->h2) || nghttp2_session_want_write(s->h2)))
        session_end(s, 0, NULL);
    else
        conn_deadline(s->conn, s->count ? 0 : POOL_IDLE_MS);
}

static struct exchange *exchange_of(nghttp2_session *h2, int32_t id)
{
    const struct stream *t = id ? nghttp2_session_get_stream_user_data(h2, id) : NULL;
    return t ? t->exchange : NULL;
}

static int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame, void *user)
{
    struct session *s = user;
    struct exchange *x = exchange_of(h2, frame->hd.stream_id);
    if (x)
        x->has_input = true;
    arena_clear(&s->text);
    buf_clear(&s->fields);
    s->head.status = 0;
    s->head.content_length = -1;
    s->used = true;
    return 0;
}

/* False: it is invalid, or there are too many. */
static bool add_field(struct session *s, struct http_header h)
{
    int64_t number;
    if (str_eq(h.name, STR(":status"))) {
        if (s->head.status || h.value.n != 3 || str_to_i64(h.value, &number) < 0)
            return false;
        s->head.status = (int)number;
        return number >= 100 && number != 101;
    }
    if (str_eq(h.name, STR("content-length"))) {
        if (str_to_i64(h.value, &number) < 0 ||
            (s->head.content_length >= 0 && s->head.content_length != number))
            return false;
        s->head.content_length = number;
        return number >= 0;
    }
    buf_append(&s->fields, &h, sizeof h);
    return !s->fields.failed && !str_starts(h.name, STR(":")) &&
           nghttp2_check_header_name((const uint8_t *)h.name.p, h.name.n) &&
           nghttp2_check_header_value((const uint8_t *)h.value.p, h.value.n);
}

static int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_n, const uint8_t *value, size_t value_n, uint8_t flags, void *user)
{
    struct session *s = user;
    struct http_header h = {arena_str(&s->text, str_make(name, name_n)),
                            arena_str(&s->text, str_trim(str_make(value, value_n)))};
    (void)h2, (void)frame, (void)flags;
    return !s->text.failed && add_field(s, h) ? 0 : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

/* x may be gone after it. */
static void end_header_block(struct session *s, struct exchange *x, bool last)
{
    s->head.headers = (const void *)s->fields.data;
    s->head.header_count = buf_len(&s->fields) / sizeof *s->head.headers;
    if (x->responding ? s->head.status || !last : !s->head.status) {
        exchange_ended(x, -E_SYNTAX, "misplaced HTTP/2 header block");
    } else if (x->responding) {
        exchange_trailers(x, &s->head);
    } else if (s->head.status < 200) {
        exchange_interim(x, &s->head);
    } else {
        ((struct stream *)x->call)->left = s->head.content_length;
        exchange_head(x, &s->head, last && s->head.content_length <= 0);
    }
}

static int on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *user)
{
    struct exchange *x = exchange_of(h2, frame->hd.stream_id);
    const bool last = frame->hd.flags & NGHTTP2_FLAG_END_STREAM,
               headers = frame->hd.type == NGHTTP2_HEADERS;
    if (!x || (!headers && frame->hd.type != NGHTTP2_DATA))
        return 0;
    if (headers)
        end_header_block(user, x, last);
    if (last && (x = exchange_of(h2, frame->hd.stream_id))) {
        ((struct stream *)x->call)->answered = true;
        exchange_ended(x, x->responding ? 0 : -E_SYNTAX, "the stream ended without a response");
    }
    return 0;
}

static int on_chunk(nghttp2_session *h2, uint8_t flags, int32_t id, const uint8_t *data, size_t n,
                    void *user)
{
    struct exchange *x = exchange_of(h2, id);
    (void)flags, (void)user;
    nghttp2_session_consume_connection(h2, n);
    if (!x)
        return 0;
    struct stream *t = x->call;
    if (!x->responding || (t->left >= 0 && (int64_t)n > t->left)) {
        exchange_ended(x, -E_SYNTAX, "HTTP/2 data outside of the response body");
        return 0;
    }
    t->left -= t->left < 0 ? 0 : (int64_t)n;
    exchange_body(x, str_make(data, n));
    if (x->held)
        t->uncredited += n;
    else
        nghttp2_session_consume_stream(h2, id, n);
    return 0;
}

static int on_close(nghttp2_session *h2, int32_t id, uint32_t code, void *user)
{
    struct stream *t = nghttp2_session_get_stream_user_data(h2, id);
    (void)user;
    if (t)
        stream_end(t, -E_CLOSED, "the HTTP/2 stream was reset, or had an invalid header",
                   code == NGHTTP2_REFUSED_STREAM);
    return 0;
}

static nghttp2_ssize on_read(nghttp2_session *h2, int32_t id, uint8_t *to, size_t room,
                             uint32_t *flags, nghttp2_data_source *source, void *user)
{
    struct stream *t = source->ptr;
    size_t n = buf_len(&t->out) < room ? buf_len(&t->out) : room;
    (void)h2, (void)id, (void)user;
    if (t->out.failed)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    memcpy(to, buf_str(&t->out).p, n);
    buf_consume(&t->out, n);
    if (n && t->exchange)
        exchange_drained(t->exchange);
    if (t->last && !buf_len(&t->out))
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    else if (!n)
        return NGHTTP2_ERR_DEFERRED;
    return (nghttp2_ssize)n;
}

static void on_data(void *ctx, struct str bytes)
{
    struct session *s = ctx;
    if (nghttp2_session_mem_recv2(s->h2, (const uint8_t *)bytes.p, bytes.n) < 0)
        session_end(s, -E_SYNTAX, "malformed HTTP/2 frame");
    else
        flush_soon(s);
}

static void on_opened(void *ctx)
{
    struct session *s = ctx;
    for (struct list *at = s->streams.next; at != &s->streams; at = at->next)
        if (LIST_OF(at, struct stream, link)->exchange)
            exchange_sent(LIST_OF(at, struct stream, link)->exchange);
    flush_soon(s);
}

static void on_drained(void *ctx)
{
    flush_soon(ctx);
}

static bool begin_protocol(struct session *s)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_ENABLE_PUSH, 0}, {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW}};
    nghttp2_mem mem = http2_mem();
    nghttp2_session_callbacks *calls = NULL;
    nghttp2_option *option = NULL;
    bool made = nghttp2_session_callbacks_new(&calls) == 0 && nghttp2_option_new(&option) == 0;
    if (made) {
        nghttp2_option_set_no_auto_window_update(option, 1);
        nghttp2_option_set_no_http_messaging(option, 1);
        nghttp2_session_callbacks_set_on_begin_headers_callback(calls, on_begin_headers);
        nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
        nghttp2_session_callbacks_set_on_frame_recv_callback(calls, on_frame);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_chunk);
        nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_close);
        made = nghttp2_session_client_new3(&s->h2, calls, s, option, &mem) == 0;
    }
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(calls);
    return made && nghttp2_submit_settings(s->h2, NGHTTP2_FLAG_NONE, settings, 2) == 0 &&
           nghttp2_session_set_local_window_size(s->h2, NGHTTP2_FLAG_NONE, 0, SESSION_WINDOW) == 0;
}

static struct session *session_for(struct exchange *x)
{
    static const struct conn_handlers handlers = {on_opened, on_data, on_drained, session_end};
    struct list *all = &x->endpoint->sessions[x->backend->tls];
    const int64_t now_ms = loop_now_ms(x->ingress->loop);
    struct session *s;
    for (struct list *at = all->next; at != all; at = at->next) {
        s = LIST_OF(at, struct session, link);
        if (s->count < STREAMS && now_ms - s->connected_ms <= POOL_REUSE_MS &&
            backend_may_reuse(x->backend, s->conn) &&
            nghttp2_session_check_request_allowed(s->h2) &&
            s->count <
                nghttp2_session_get_remote_settings(s->h2, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS))
            return s;
    }
    if (!(s = mem_zalloc(sizeof *s)))
        return NULL;
    s->connected_ms = now_ms;
    s->endpoint = x->endpoint;
    s->endpoint->refs++;
    list_push_back(all, &s->link);
    list_init(&s->streams);
    arena_init(&s->text, (size_t)2 * LIMIT_HEADER_BYTES); /* with its padding */
    buf_init(&s->fields, HTTP_LENIENT_HEADER_COUNT * sizeof(struct http_header));
    loop_task_init(&s->flush, flush, s);
    if (begin_protocol(s) && backend_connect(s->endpoint, x->backend, true, x->route->connect_ms,
                                             &handlers, s, &s->conn) == 0)
        return s;
    session_end(s, 0, NULL);
    return NULL;
}

static nghttp2_nv field(struct str name, struct str value)
{
    return (nghttp2_nv){(uint8_t *)name.p, (uint8_t *)value.p, name.n, value.n,
                        NGHTTP2_NV_FLAG_NONE};
}

static int32_t submit(struct session *s, struct stream *t, struct exchange *x)
{
    const char *length = x->has_body && x->length >= 0
                             ? arena_printf(&x->arena, "%lld", (long long)x->length)
                             : NULL;
    nghttp2_nv *nv = arena_alloc(&x->arena, (x->headers.count + PSEUDO) * sizeof *nv);
    nghttp2_data_provider2 body = {{.ptr = t}, on_read};
    size_t n = 0;
    if (!nv)
        return -1;
    nv[n++] = field(STR(":method"), str_of(x->method));
    nv[n++] = field(STR(":scheme"), x->backend->tls ? STR("https") : STR("http"));
    nv[n++] = field(STR(":authority"), str_of(*x->next_host ? x->next_host : x->endpoint->text));
    nv[n++] = field(STR(":path"), str_of(x->next_target));
    if (length)
        nv[n++] = field(STR("content-length"), str_of(length));
    for (size_t i = 0; i < x->headers.count; i++)
        nv[n++] = field(x->headers.at[i].name, x->headers.at[i].value);
    return nghttp2_submit_request2(s->h2, NULL, nv, n, x->has_body ? &body : NULL, t);
}

static int start(struct exchange *x)
{
    struct session *s = session_for(x);
    struct stream *t = s ? mem_zalloc(sizeof *t) : NULL;
    if (!t || (t->id = submit(s, t, x)) < 0) {
        mem_free(t);
        return -E_UNAVAILABLE;
    }
    t->session = s;
    t->exchange = x;
    buf_init(&t->out, CONN_OUTPUT_MAX);
    list_push_back(&s->streams, &t->link);
    s->count++;
    x->call = t;
    x->reused = s->used;
    if (conn_is_open(s->conn))
        exchange_sent(x);
    flush_soon(s);
    return 0;
}

static void write_body(struct exchange *x, struct str bytes, bool last)
{
    struct stream *t = x->call;
    buf_append_str(&t->out, bytes);
    t->last = last;
    nghttp2_session_resume_data(t->session->h2, t->id);
    flush_soon(t->session);
}

static size_t unsent(const struct exchange *x)
{
    return buf_len(&((const struct stream *)x->call)->out);
}

static void pause_answer(struct exchange *x, bool paused)
{
    struct stream *t = x->call;
    if (paused)
        return;
    nghttp2_session_consume_stream(t->session->h2, t->id, t->uncredited);
    t->uncredited = 0;
    flush_soon(t->session);
}

static void drop(struct exchange *x)
{
    struct stream *t = x->call;
    if (!t)
        return;
    t->exchange = NULL;
    if (!t->answered || nghttp2_session_get_stream_local_close(t->session->h2, t->id) != 1)
        nghttp2_submit_rst_stream(t->session->h2, NGHTTP2_FLAG_NONE, t->id, NGHTTP2_CANCEL);
    flush_soon(t->session);
}

const struct upstream upstream_http2 = {start, write_body, unsent, pause_answer, drop};
