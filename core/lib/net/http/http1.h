/*
 * HTTP/1.1 messages (RFC 9110, 9112), read strictly and written plainly; sans-I/O. Refused, not
 * repaired: Content-Length beside Transfer-Encoding, bare LF, space before a colon, folded lines,
 * too many or too large headers. A proxy accepts more, with http1_set_lenient.
 */
#ifndef WIRE_HTTP_HTTP1_H
#define WIRE_HTTP_HTTP1_H

#include "lib/base/buf.h"
#include "lib/base/limits.h"

enum { HTTP_LENIENT_HEADER_COUNT = 1000 }; /* in place of LIMIT_HEADER_COUNT */

struct http_header {
    struct str name, value; /* name in lower case */
};

struct http_head { /* views, valid while the message's head is being handled */
    bool is_request;
    int minor;          /* HTTP/1.minor: 0 or 1 */
    const char *method; /* request: "GET" */
    struct str target;  /* request: as sent */
    int status;         /* answer */
    size_t header_count;
    bool keep_alive, expect_continue;
    bool upgrade; /* request: to a protocol of ours (WebSocket, SPDY/3.1, mux); answer: 101 */
    bool has_body;
    int64_t content_length; /* -1: not said */
    const struct http_header *headers;
};

/* First value of a header; {NULL, 0} when absent. name in lower case. */
struct str http_header_get(const struct http_head *h, const char *name);
/* Is token in the comma-separated values of the header (no case)? */
bool http_header_has(const struct http_head *h, const char *name, const char *token);

struct http1;
struct http1_handlers {
    void (*head)(void *ctx, const struct http_head *head);
    void (*body)(void *ctx, struct str bytes);
    void (*end)(void *ctx); /* the message is complete */
};
/* kind: request, or answer (head_request: to a HEAD, which has no body). */
int http1_new(bool requests, const struct http1_handlers *handlers, void *ctx,
              struct http1 **ret_http1) MUST_CHECK;
void http1_free(struct http1 *h); /* also from inside a handler: then the feed returns -E_CLOSED */
void http1_expect_no_body(struct http1 *h); /* the next answer is to a HEAD request */
/* For the answers of others' programs, CGI above all (RFC 9112, section 2.2). */
void http1_allow_bare_lf(struct http1 *h);
/* For a proxy that writes each message anew: accepts the forms of http1_normalizer.h. An absolute
 * target becomes a path and the Host header. Before the first byte. */
void http1_set_lenient(struct http1 *h);
/*
 * Takes bytes; *ret_taken of them (set in every case). Stops after a complete message (call again
 * for the next one) and at an upgrade (then *ret_upgraded, the rest belongs to the new protocol).
 * -E_SYNTAX, -E_TOO_LARGE (headers) with a message; -E_UNSUPPORTED: CONNECT or another HTTP
 * version.
 */
int http1_feed(struct http1 *h, struct str bytes, size_t *ret_taken, bool *ret_upgraded,
               struct err *err) MUST_CHECK;
/* The peer closed. 0: between messages, or an answer that ends so; else -E_CLOSED. */
int http1_finish(struct http1 *h) MUST_CHECK;

/* Appends its line. False, and nothing is appended: it would end that line early. */
bool http1_put_header(struct buf *out, struct http_header h);
const char *http_status_text(int status);

#endif
