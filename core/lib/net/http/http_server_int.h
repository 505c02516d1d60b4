/* The server's connections: shared by http_server.c (accepting, reading), http_reply.c, http2.c. */
#ifndef WIRE_HTTP_HTTP_SERVER_INT_H
#define WIRE_HTTP_HTTP_SERVER_INT_H

#include "lib/base/buf.h"
#include "lib/base/list.h"
#include "lib/net/http/http_server.h"

struct http2;

/* A connection, and the one request that it carries now; or a stream of an HTTP/2 connection. */
struct http_request {
    struct list link; /* of the server's connections, or of its connection's streams */
    struct http_server *server;
    struct http2 *h2;   /* the connection speaks HTTP/2 */
    int32_t stream;     /* 0: this is a connection */
    struct buf out;     /* stream: of the answer, not yet framed */
    struct buf trailers; /* stream: for each field u16 and u16 sizes, name, value */
    size_t trailer_count;
    size_t uncredited;  /* stream: bytes of the body that came while paused */
    struct conn *conn;  /* NULL once handed over; a stream: its connection's */
    struct conn *taken; /* handed over while reading: the rest of what was read is its */
    struct http1 *parser;
    struct net_addr peer;
    int64_t connected_ms;
    void *ctx;
    int64_t left;      /* of an answer of fixed length; -1: other */
    size_t body_since; /* bytes of the body since the deadline was set */
    bool in_head;      /* its first byte has come */
    bool active;       /* begun, and its answer has not ended */
    bool body_done;    /* the request is complete */
    bool upgrading;    /* asked for another protocol: what follows is not HTTP */
    bool paused;       /* by the application */
    bool replied, chunked, bodiless, head_only, http10;
    bool close;   /* after this answer; a stream: its answer is complete */
    bool last;    /* the client has said that nothing follows the head, so closing resets nothing */
    bool answered; /* stream: the application is done with it */
    bool above;   /* stream: `drained` is owed */
    bool unhurried; /* stream: its body has no least rate */
    bool reading; /* inside on_data: it cleans up */
};

size_t http_server_max_headers(const struct http_server *s);
uint32_t http_server_streams(const struct http_server *s);
struct http_body_limit http_server_body_limit(const struct http_server *s);
/* As RFC 9110 has it; borrowed until the next turn of the loop. */
struct str http_server_date(struct http_server *s);
/* Its answer is complete (or given up): next request, or the end of the connection. */
void http_request_over(struct http_request *r, bool give_up);
void http_request_report_refusal(struct http_request *r, int status, const char *reason);
void http_request_detach(struct http_request *r);
struct loop *http_server_loop(const struct http_server *s);
const struct http_server_handlers *http_server_handlers(const struct http_server *s,
                                                        void **ret_ctx);

#endif
