/* The server's answers: heads, bodies fixed or chunked, hand-overs. See http_server.h. The framing
 * is HTTP/1.1's here; that of a stream is in http2.c. */
#include "lib/net/http/http2.h"

enum { HEAD_MAX = 64 * 1024, USUAL_HEAD = 512 };

static void put_header(struct buf *b, const char *name, const char *value)
{
    buf_puts(b, name);
    buf_puts(b, ": ");
    buf_puts(b, value);
    buf_puts(b, "\r\n");
}

static void put_status(struct buf *b, int status)
{
    buf_puts(b, "HTTP/1.1 ");
    buf_put_i64(b, status);
    buf_putc(b, ' ');
    buf_puts(b, http_status_text(status));
    buf_puts(b, "\r\n");
}

static void put_headers(struct buf *b, const struct http_header *headers, size_t count)
{
    for (size_t i = 0; i < count; i++)
        http1_put_header(b, headers[i]);
}

/* A failed write ends the connection from the loop; `aborted` tells the application then. */
static void send(struct http_request *r, struct str bytes)
{
    if (conn_write(r->conn, bytes) < 0)
        r->close = true;
}

static void put_framing(struct http_request *r, struct buf *b, int status, int64_t length)
{
    r->bodiless = status == 204 || status == 304 || status < 200;
    if (r->bodiless && status != 304)
        return;
    r->left = length;
    if (length >= 0) {
        buf_puts(b, "Content-Length: ");
        buf_put_i64(b, length);
        buf_puts(b, "\r\n");
    } else if (r->http10) {
        r->close = true;
    } else if (!r->bodiless) {
        r->chunked = true;
        put_header(b, "Transfer-Encoding", "chunked");
    }
}

void http_reply(struct http_request *r, int status, const struct http_header *headers,
                size_t header_count, int64_t length)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, HEAD_MAX);
    if (!r->active || r->replied || !r->conn)
        return;
    r->replied = true;
    if (r->stream) {
        http2_reply(r, status, headers, header_count, length);
        return;
    }
    (void)!buf_reserve(&b, USUAL_HEAD); /* the buffer tells */
    put_status(&b, status);
    buf_puts(&b, "Date: ");
    buf_append_str(&b, http_server_date(r->server));
    buf_puts(&b, "\r\n");
    put_headers(&b, headers, header_count);
    put_framing(r, &b, status, length);
    if (!r->body_done)
        r->close = true; /* the rest of the request would have to be read to get to the next one */
    if (r->close)
        put_header(&b, "Connection", "close");
    else if (r->http10)
        put_header(&b, "Connection", "keep-alive");
    buf_puts(&b, "\r\n");
    if (b.failed) {
        r->close = true;
        send(r, STR("HTTP/1.1 500 Internal Server Error\r\nContent-Length: 0\r\nConnection: "
                    "close\r\n\r\n"));
        r->bodiless = true;
        return;
    }
    send(r, buf_str(&b));
}

void http_reply_interim(struct http_request *r, int status, const struct http_header *headers,
                        size_t header_count)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, HEAD_MAX);
    if (!r->active || r->replied || !r->conn || r->http10)
        return;
    if (r->stream) {
        http2_reply(r, status, headers, header_count, -1);
        return;
    }
    put_status(&b, status);
    put_headers(&b, headers, header_count);
    buf_puts(&b, "\r\n");
    if (!b.failed)
        send(r, buf_str(&b));
}

void http_reply_write(struct http_request *r, struct str bytes)
{
    char size[24];
    if (!r->active || !r->replied || !r->conn || bytes.n == 0 || r->bodiless || r->head_only)
        return;
    if (r->stream) {
        http2_write(r, bytes);
        return;
    }
    if (!r->chunked) {
        if (r->left >= 0 && (int64_t)bytes.n > r->left)
            bytes.n =
                (size_t)r->left; /* more than was promised would be taken for the next answer */
        r->left -= r->left >= 0 ? (int64_t)bytes.n : 0;
        send(r, bytes);
        return;
    }
    char *at = memcpy(size + sizeof size - 2, "\r\n", 2);
    for (size_t n = bytes.n; n; n /= 16)
        *--at = "0123456789abcdef"[n % 16];
    send(r, str_make(at, (size_t)(size + sizeof size - at)));
    send(r, bytes);
    send(r, STR("\r\n"));
}

void http_reply_give(struct http_request *r, struct buf *bytes)
{
    if (r->active && r->replied && r->conn && r->stream && buf_len(bytes) && !r->bodiless && !r->head_only) {
        http2_give(r, bytes);
    } else {
        http_reply_write(r, buf_str(bytes));
        buf_clear(bytes);
    }
}

void http_reply_trailers(struct http_request *r, const struct http_header *fields, size_t count)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, HEAD_MAX);
    if (!r->active || !r->conn || !r->replied || r->bodiless)
        return;
    if (r->stream)
        http2_trailers(r, fields, count);
    if (!r->chunked || r->head_only)
        return;
    buf_puts(&b, "0\r\n");
    put_headers(&b, fields, count);
    buf_puts(&b, "\r\n");
    r->chunked = false;
    r->left = 0;
    if (b.failed)
        r->close = true; /* without the last chunk */
    else
        send(r, buf_str(&b));
}

void http_request_unhurried(struct http_request *r)
{
    if (r->active && r->conn && r->stream)
        http2_unhurried(r);
}

void http_reply_end(struct http_request *r)
{
    if (!r->active || !r->conn)
        return;
    if (!r->replied) {
        http_reply_abort(r);
        return;
    }
    if (r->stream)
        ;
    else if (r->chunked && !r->head_only)
        send(r, STR("0\r\n\r\n"));
    else if (r->left > 0 && !r->head_only && !r->bodiless)
        r->close = true; /* less than was promised: the end of the connection says so */
    http_request_over(r, false);
}

void http_reply_whole(struct http_request *r, int status, const char *content_type, struct str body)
{
    struct http_header type = {STR("Content-Type"), str_of(content_type)};
    http_reply(r, status, &type, content_type ? 1 : 0, (int64_t)body.n);
    http_reply_write(r, body);
    http_reply_end(r);
}

size_t http_reply_unsent(const struct http_request *r)
{
    if (r->stream)
        return buf_len(&r->out);
    return r->conn ? conn_unsent(r->conn) : 0;
}

bool http_reply_advanced(struct http_request *r, struct conn_sample *sample)
{
    return r->conn && conn_output_advanced(r->conn, sample);
}

void http_reply_abort(struct http_request *r)
{
    if (r->active && r->conn)
        http_request_over(r, true);
}

struct conn *http_request_take(struct http_request *r, const struct conn_handlers *handlers,
                               void *ctx)
{
    struct conn *c = r->conn;
    conn_deadline(c, 0);
    conn_set_handlers(c, handlers, ctx);
    conn_pause(c, false);
    http_request_detach(r);
    return c;
}

struct conn *http_request_upgrade(struct http_request *r, const struct http_header *headers,
                                  size_t header_count, const struct conn_handlers *handlers,
                                  void *ctx)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, HEAD_MAX);
    put_status(&b, 101);
    put_headers(&b, headers, header_count);
    buf_puts(&b, "\r\n");
    if (b.failed) {
        r->active = false; /* its owner learns it from the answer */
        http_request_over(r, true);
        return NULL;
    }
    send(r, buf_str(&b));
    return http_request_take(r, handlers, ctx);
}

void http_request_head_only(struct http_request *r)
{
    r->head_only |= r->stream != 0;
}

void http_request_close_after(struct http_request *r)
{
    r->close = true;
}

void http_request_reconnect(struct http_request *r)
{
    if (r->stream)
        http2_go_away(r);
    else
        http_request_close_after(r);
}
