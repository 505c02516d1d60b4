/*
 * See grpc_client.h. nghttp2 owns frames, HPACK and windows. Nothing is sent from within its callbacks:
 * `flush` does it once a turn, which also gathers frames into few TLS records.
 *
 * A message on the wire: u8 compressed, u32 big-endian size, bytes.
 */
#include "lib/net/http/grpc_client.h"

#include <stdio.h>

#include <nghttp2/nghttp2.h>

#include "lib/base/list.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/percent.h"
#include "lib/net/conn.h"
#include "lib/net/http/http2_mem.h"

enum {
    HEAD = 5,
    STREAM_WINDOW = 4 * 1024 * 1024,
    GATHER = 64 * 1024,
    TEXT = 400,
    TRANSFER_BYTES = 2048, /* per sample: more than the kernel of a frozen server gets of small requests */
};

struct grpc_client {
    struct grpc_client_options o;
    char authority[300];
    struct conn *conn;
    nghttp2_session *session;
    struct list calls;
    struct loop_task flush;
    bool open, heard;
    bool broken; /* frames were lost for want of memory: the connection ends */
    int64_t transfer_ms;
    struct conn_sample sample;
};

struct grpc_client_call {
    struct list link;
    struct grpc_client *client;
    const struct grpc_client_handlers *handlers; /* NULL: cancelled */
    void *ctx;
    int32_t stream;
    int64_t sent_ms;
    struct buf out, in;
    bool more;     /* messages may still be written */
    int http;      /* status of the answer */
    int status;    /* grpc-status; -1: not told */
    char text[TEXT]; /* grpc-message */
};

static void flush_soon(struct grpc_client *c)
{
    if (c->open)
        loop_defer(c->o.loop, &c->flush);
}

/* ---- the life of a call ---- */

static void call_free(struct grpc_client_call *call)
{
    list_remove(&call->link);
    buf_done(&call->out);
    buf_done(&call->in);
    mem_free(call);
}

static void call_end(struct grpc_client_call *call, enum grpc_status status, const char *message, bool lost)
{
    const struct grpc_client_handlers *h = call->handlers;
    void *ctx = call->ctx;
    char text[TEXT];
    str_shorten_format(text, sizeof text, "%s", message);
    call_free(call);
    if (h)
        h->end(ctx, status, text, lost);
}

/* No more of it is wanted; its stream ends soon, and with it the call. */
static void reset(struct grpc_client_call *call)
{
    (void)nghttp2_submit_rst_stream(call->client->session, NGHTTP2_FLAG_NONE, call->stream, NGHTTP2_CANCEL);
    flush_soon(call->client);
}

void grpc_client_cancel(struct grpc_client_call *call)
{
    if (!call)
        return;
    call->handlers = NULL;
    if (call->client->open)
        reset(call);
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
    struct grpc_client_call *call = nghttp2_session_get_stream_user_data(session, id);
    char text[TEXT];
    (void)user;
    if (!call)
        return 0;
    if (call->status >= 0) {
        call_end(call, (enum grpc_status)call->status, call->text, false);
        return 0;
    }
    if (call->http && call->http != 200)
        snprintf(text, sizeof text, "the server responded with HTTP status %d: it is not a gRPC server", call->http);
    else
        str_shorten_format(text, sizeof text, "the server aborted the call (%s)", nghttp2_http2_strerror(code));
    call_end(call, GRPC_UNAVAILABLE, text, true);
    return 0;
}

/* ---- answers ---- */

/* The status message is percent-encoded. */
static void decode(struct str value, char *to)
{
    size_t n = 0;
    for (size_t i = 0; i < value.n && n + 1 < TEXT; i++) {
        int escaped = percent_byte(value, i);
        char c = escaped < 0 ? value.p[i] : (char)escaped;
        i += escaped < 0 ? 0 : 2;
        to[n++] = c >= 0 && c < ' ' ? ' ' : c;
    }
    to[n] = 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_n,
                     const uint8_t *value, size_t value_n, uint8_t flags, void *user)
{
    struct grpc_client_call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    struct str field = str_make(name, name_n), text = str_make(value, value_n);
    uint64_t number;
    (void)flags;
    (void)user;
    if (!call)
        return 0;
    if (str_is(field, ":status") && str_to_u64(text, &number) == 0 && number < 1000)
        call->http = (int)number;
    else if (str_is(field, "grpc-status") && call->status < 0 && str_to_u64(text, &number) == 0 && number < 100)
        call->status = (int)number;
    else if (str_is(field, "grpc-message") && !call->text[0])
        decode(text, call->text);
    return 0;
}

/* What the call's owner is told in place of what the server would have said. */
static void refuse(struct grpc_client_call *call, enum grpc_status status, const char *text)
{
    call->status = (int)status;
    str_shorten_format(call->text, sizeof call->text, "%s", text);
    buf_clear(&call->in);
    reset(call);
}

/* Tells of the messages that are whole. */
static void give(struct grpc_client_call *call)
{
    while (call->handlers && buf_len(&call->in) >= HEAD) {
        const unsigned char *p = (const unsigned char *)buf_str(&call->in).p;
        uint32_t n = (uint32_t)p[1] << 24 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 8 | p[4];
        if (p[0]) {
            refuse(call, GRPC_UNIMPLEMENTED, "the server sent a compressed message, which is not supported");
            return;
        }
        if (n > GRPC_CLIENT_MESSAGE_MAX) {
            refuse(call, GRPC_RESOURCE_EXHAUSTED, "the response is too large");
            return;
        }
        if (buf_len(&call->in) - HEAD < n)
            return;
        call->handlers->message(call->ctx, str_make(p + HEAD, n));
        buf_consume(&call->in, HEAD + n);
    }
    if (!buf_len(&call->in))
        buf_done(&call->in);
}

static int on_chunk(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data, size_t n, void *user)
{
    struct grpc_client_call *call = nghttp2_session_get_stream_user_data(session, id);
    (void)flags;
    (void)user;
    if (!call || !call->handlers || call->http != 200 || call->status >= 0)
        return 0;
    buf_append(&call->in, data, n);
    if (call->in.failed)
        refuse(call, GRPC_RESOURCE_EXHAUSTED, "out of memory for the response");
    else
        give(call);
    if (buf_len(&call->in))
        call->client->transfer_ms = loop_now_ms(call->client->o.loop);
    return 0;
}

/* ---- requests ---- */

static nghttp2_ssize on_read(nghttp2_session *session, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                             nghttp2_data_source *source, void *user)
{
    struct grpc_client_call *call = source->ptr;
    size_t n = buf_len(&call->out) < room ? buf_len(&call->out) : room;
    (void)session;
    (void)id;
    (void)user;
    if (n)
        memcpy(to, buf_str(&call->out).p, n);
    buf_consume(&call->out, n);
    if (buf_len(&call->out) == 0) {
        buf_done(&call->out);
        if (!call->more)
            *flags |= NGHTTP2_DATA_FLAG_EOF;
        else if (n == 0)
            return NGHTTP2_ERR_DEFERRED;
    }
    return (nghttp2_ssize)n;
}

/* All of it or nothing. */
static int put_message(struct grpc_client_call *call, struct str m)
{
    char head[HEAD] = {0, (char)(m.n >> 24), (char)(m.n >> 16), (char)(m.n >> 8), (char)m.n};
    if (!buf_reserve(&call->out, HEAD + m.n))
        return -E_TOO_LARGE;
    buf_append(&call->out, head, HEAD);
    buf_append_str(&call->out, m);
    return 0;
}

int grpc_client_write(struct grpc_client_call *call, struct str message)
{
    int rc = call->client->open ? put_message(call, message) : -E_CLOSED;
    if (rc)
        return rc;
    (void)nghttp2_session_resume_data(call->client->session, call->stream); /* no error but "not deferred" */
    flush_soon(call->client);
    return 0;
}

#define FIELD(name, value) {(uint8_t *)(name), (uint8_t *)(value), strlen(name), strlen(value), NGHTTP2_NV_FLAG_NONE}

int grpc_client_send(struct grpc_client *c, const struct grpc_client_request *r, const struct grpc_client_handlers *handlers,
                     void *ctx, struct grpc_client_call **ret_call)
{
    if (!c->open)
        return -E_CLOSED;
    struct grpc_client_call *call = mem_zalloc(sizeof *call);
    if (!call)
        return -E_NOMEM;
    *call = (struct grpc_client_call){.client = c, .handlers = handlers, .ctx = ctx, .more = r->more, .status = -1};
    call->sent_ms = loop_now_ms(c->o.loop);
    list_init(&call->link);
    buf_init(&call->out, GRPC_CLIENT_SENDING_MAX);
    buf_init(&call->in, HEAD + 2 * GRPC_CLIENT_MESSAGE_MAX);
    char timeout[16];
    snprintf(timeout, sizeof timeout, "%dS", r->timeout_s);
    const nghttp2_nv deadline = FIELD("grpc-timeout", timeout), leader = FIELD("hasleader", "true");
    const nghttp2_nv fields[] = {FIELD(":method", "POST"),
                                 FIELD(":scheme", c->o.tls ? "https" : "http"),
                                 FIELD(":path", r->path),
                                 FIELD(":authority", c->authority),
                                 FIELD("content-type", "application/grpc"),
                                 FIELD("te", "trailers"),
                                 FIELD("user-agent", "keelson"),
                                 r->with_leader ? leader : deadline};
    nghttp2_data_provider2 from = {{.ptr = call}, on_read};
    int rc = put_message(call, r->message);
    if (!rc) {
        size_t count = sizeof fields / sizeof fields[0] - !(r->with_leader || r->timeout_s);
        call->stream = nghttp2_submit_request2(c->session, NULL, fields, count, &from, call);
        rc = call->stream < 0 ? call->stream == NGHTTP2_ERR_NOMEM ? -E_NOMEM : -E_CLOSED : 0;
    }
    if (rc) {
        call_free(call);
        return rc;
    }
    list_push_back(&c->calls, &call->link);
    flush_soon(c);
    *ret_call = call;
    return 0;
}

int64_t grpc_client_oldest_call_ms(const struct grpc_client *c)
{
    for (const struct list *at = c->calls.next; at != &c->calls; at = at->next) {
        const struct grpc_client_call *call = LIST_OF(at, struct grpc_client_call, link);
        if (call->handlers && !call->more)
            return call->sent_ms;
    }
    return -1;
}

int64_t grpc_client_last_transfer_ms(struct grpc_client *c)
{
    const int64_t before = c->sample.acknowledged;
    if (c->open && conn_output_advanced(c->conn, &c->sample) && c->sample.acknowledged - before >= TRANSFER_BYTES)
        c->transfer_ms = loop_now_ms(c->o.loop);
    return c->transfer_ms;
}

/* ---- the connection ---- */

/* As http2.c's. */
static void send_frames(struct grpc_client *c, struct buf *frames, bool lost)
{
    c->broken = lost || frames->failed || (buf_len(frames) && conn_write(c->conn, buf_str(frames)) < 0);
    if (c->broken)
        conn_deadline(c->conn, 1);
    buf_clear(frames);
}

static void flush(void *ctx)
{
    struct grpc_client *c = ctx;
    struct buf frames CLEANUP_BUF;
    buf_init(&frames, CONN_OUTPUT_MAX);
    if (!c->open || c->broken)
        return;
    for (nghttp2_ssize n = 1; n > 0 && conn_unsent(c->conn) + buf_len(&frames) < CONN_HIGH;) {
        const uint8_t *data;
        n = nghttp2_session_mem_send2(c->session, &data);
        if (n > 0)
            buf_append(&frames, data, (size_t)n);
        if (buf_len(&frames) >= GATHER || n <= 0)
            send_frames(c, &frames, n < 0);
        if (c->broken)
            return; /* `closed` comes from the loop */
    }
    send_frames(c, &frames, false);
    if (!nghttp2_session_want_read(c->session) && !nghttp2_session_want_write(c->session))
        conn_finish(c->conn); /* the server said goodbye */
}

static void lose(struct grpc_client *c, const char *message)
{
    void (*closed)(void *, const char *) = c->o.closed;
    void *ctx = c->o.ctx;
    char text[TEXT];
    str_shorten_format(text, sizeof text, "%s", message);
    c->open = false;
    loop_task_cancel(&c->flush);
    conn_free(c->conn);
    c->conn = NULL;
    while (!list_empty(&c->calls))
        call_end(LIST_FIRST(&c->calls, struct grpc_client_call, link), GRPC_UNAVAILABLE, text, true);
    closed(ctx, text); /* which may free c */
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct grpc_client *c = ctx;
    lose(c, c->broken                             ? "out of memory"
            : rc == -E_UNAVAILABLE && !c->open    ? "connection refused"
            : rc && rc != -E_CLOSED && message[0] ? message
            : c->open && !c->heard && !c->o.tls   ? "the server closed the connection at once: is it an https:// address?"
                                                  : "the server closed the connection");
}

static void on_data(void *ctx, struct str bytes)
{
    struct grpc_client *c = ctx;
    c->heard = true;
    nghttp2_ssize n = nghttp2_session_mem_recv2(c->session, (const uint8_t *)bytes.p, bytes.n);
    if (n < 0)
        lose(c, n == NGHTTP2_ERR_NOMEM ? "out of memory"
                : c->o.tls             ? "the server does not speak HTTP/2"
                                       : "the server does not speak plain HTTP/2: is it an https:// address?");
    else
        flush_soon(c);
}

static void on_opened(void *ctx)
{
    struct grpc_client *c = ctx;
    c->open = true;
    flush_soon(c);
    c->o.opened(c->o.ctx);
}

static int session_new(struct grpc_client *c)
{
    static const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
                                                      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW}};
    nghttp2_mem mem = http2_mem();
    nghttp2_session_callbacks *calls = NULL;
    int rc = nghttp2_session_callbacks_new(&calls);
    if (rc == 0) {
        nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_chunk);
        nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_close);
        rc = nghttp2_session_client_new3(&c->session, calls, c, NULL, &mem);
    }
    nghttp2_session_callbacks_del(calls);
    if (rc == 0)
        rc = nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings, sizeof settings / sizeof settings[0]);
    if (rc == 0)
        rc = nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0, 2 * STREAM_WINDOW);
    return rc < 0 ? -E_NOMEM : 0;
}

static void on_drained(void *ctx)
{
    flush_soon(ctx);
}

static int make(const struct grpc_client_options *o, const struct net_addr *to, int fd, struct grpc_client **ret_client)
{
    static const struct conn_handlers handlers = {on_opened, on_data, on_drained, on_closed};
    struct grpc_client *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->o = *o;
    if (!str_format(c->authority, sizeof c->authority, "%s", o->authority)) {
        mem_free(c);
        return -E_LIMIT;
    }
    list_init(&c->calls);
    loop_task_init(&c->flush, flush, c);
    struct conn_options conn = {.loop = o->loop,
                                .net = o->net,
                                .tls = o->tls,
                                .server_name = o->server_name,
                                .handlers = &handlers,
                                .ctx = c};
    int rc = session_new(c);
    if (rc == 0)
        rc = to ? conn_connect(&conn, to, &c->conn) : conn_adopt(&conn, fd, &c->conn);
    if (rc < 0) {
        grpc_client_free(c);
        return rc;
    }
    c->open = !to;
    *ret_client = c;
    return 0;
}

int grpc_client_new(const struct grpc_client_options *o, const struct net_addr *to, struct grpc_client **ret_client)
{
    return make(o, to, -1, ret_client);
}

int grpc_client_adopt(const struct grpc_client_options *o, int fd, struct grpc_client **ret_client)
{
    return make(o, NULL, fd, ret_client);
}

void grpc_client_free(struct grpc_client *c)
{
    if (!c)
        return;
    flush(c);
    c->open = false;
    loop_task_cancel(&c->flush);
    conn_free(c->conn);
    while (!list_empty(&c->calls))
        call_free(LIST_FIRST(&c->calls, struct grpc_client_call, link));
    nghttp2_session_del(c->session);
    mem_free(c);
}
