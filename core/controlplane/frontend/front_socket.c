/*
 * Watches over WebSocket: one message an event, text for JSON and binary for protobuf. Control answers as it
 * does any watch and says with API_HEADER_WATCH where events end; browsers, which cannot read a stream,
 * ask for them so.
 *
 *   HEAD 200 with that header -> 101 -> DATA* as messages -> END: closed 1000
 */
#include "controlplane/frontend/front_int.h"

enum { EVENT_MAX = CONN_OUTPUT_MAX, LENGTH = 4 };

struct front_socket {
    struct front_call *call;
    struct conn *conn;
    struct websocket ws;
    struct buf out;   /* frames to send */
    struct buf event; /* the beginning of one */
    bool text;
};

/* Kept from the request: what the answer to it must say. */
int front_socket_ask(struct front_call *c, const struct http_head *head)
{
    struct str key = http_header_get(head, "sec-websocket-key"), offered = http_header_get(head, "sec-websocket-protocol"),
               one;
    if (!head->upgrade || !http_header_has(head, "upgrade", "websocket") || !key.n)
        return 0;
    websocket_accept(key, c->socket_accept);
    if (str_split(&offered, ',', &one)) {
        one = str_trim(one);
        c->socket_protocol = mem_strndup(one.p, one.n);
        return c->socket_protocol ? 0 : -E_NOMEM;
    }
    return 0;
}

static void flush(struct front_socket *s)
{
    if (buf_len(&s->out) && conn_write(s->conn, buf_str(&s->out)) < 0)
        conn_deadline(s->conn, 1); /* `closed` comes from the loop */
    buf_clear(&s->out);
}

static bool on_message(void *ctx, enum websocket_opcode opcode, struct str payload, bool end)
{
    (void)ctx; /* clients have nothing to say */
    (void)opcode;
    (void)payload;
    (void)end;
    return true;
}

static void on_data(void *ctx, struct str bytes)
{
    struct front_socket *s = ctx;
    int rc = websocket_feed(&s->ws, bytes, on_message, s);
    flush(s);
    if (rc < 0 || s->ws.closed)
        front_call_gone(s->call);
}

static void on_drained(void *ctx)
{
    struct front_socket *s = ctx;
    front_pay(s->call);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct front_socket *s = ctx;
    (void)rc;
    (void)message;
    front_call_gone(s->call);
}

static const struct conn_handlers handlers = {.data = on_data, .drained = on_drained, .closed = on_closed};

void front_socket_open(struct front_call *c, struct str framing)
{
    struct http_header headers[] = {{STR("Connection"), STR("Upgrade")},
                                    {STR("Upgrade"), STR("websocket")},
                                    {STR("Sec-WebSocket-Accept"), str_of(c->socket_accept)},
                                    {STR("Sec-WebSocket-Protocol"), {"", 0}}};
    struct front_socket *s = mem_zalloc(sizeof *s);
    if (!s) {
        front_refuse(c, 503, "ServiceUnavailable", "out of memory");
        return;
    }
    if (c->socket_protocol)
        headers[3].value = str_of(c->socket_protocol);
    s->call = c;
    s->text = str_is(framing, "text");
    buf_init(&s->out, CONN_OUTPUT_MAX);
    buf_init(&s->event, EVENT_MAX);
    websocket_init(&s->ws, false, &s->out);
    struct http_request *r = c->request;
    c->request = NULL;
    s->conn = http_request_upgrade(r, headers, c->socket_protocol ? 4 : 3, &handlers, s);
    c->socket = s;
    if (!s->conn)
        front_call_gone(c);
}

/* How long the event is that begins at p; 0: its end is not there yet. */
static size_t event_size(const struct front_socket *s, struct str p)
{
    if (s->text) {
        const char *end = memchr(p.p, '\n', p.n);
        return end ? (size_t)(end - p.p) + 1 : 0;
    }
    const unsigned char *n = (const unsigned char *)p.p;
    size_t size = p.n < LENGTH ? 0 : LENGTH + ((size_t)n[0] << 24 | (size_t)n[1] << 16 | (size_t)n[2] << 8 | n[3]);
    return size <= p.n ? size : 0;
}

void front_socket_data(struct front_call *c, struct str bytes)
{
    struct front_socket *s = c->socket;
    size_t size, prefix = s->text ? 0 : LENGTH;
    buf_append_str(&s->event, bytes);
    for (struct str all = buf_str(&s->event); all.n && (size = event_size(s, all)) != 0; all = buf_str(&s->event)) {
        websocket_send(&s->ws, s->text ? WEBSOCKET_TEXT : WEBSOCKET_BINARY, str_make(all.p + prefix, size - prefix));
        buf_consume(&s->event, size);
    }
    if (!buf_len(&s->event))
        buf_done(&s->event);
    if (s->event.failed || s->out.failed) {
        front_call_gone(c);
        return;
    }
    flush(s);
    front_pay(c);
}

size_t front_socket_unsent(const struct front_call *c)
{
    return conn_unsent(c->socket->conn);
}

void front_socket_end(struct front_call *c)
{
    struct front_socket *s = c->socket;
    websocket_close(&s->ws, 1000, "");
    flush(s);
    conn_finish(s->conn); /* on_closed frees the call */
}

void front_socket_free(struct front_socket *s)
{
    if (!s)
        return;
    conn_free(s->conn); /* what was written still goes, as far as the socket takes it */
    websocket_done(&s->ws);
    buf_done(&s->out);
    buf_done(&s->event);
    mem_free(s);
}
