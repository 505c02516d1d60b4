/*
 * An HTTP/1.1 server on a listening socket: keep-alive connections, one request at a time on each,
 * answers streamed with back-pressure, upgrades handed over.
 *
 * Defences: 10 s for the head, a least rate for bodies, http_pools.h, and a pause of the
 * accept loop when descriptors run out. No timeout expires while the client is still reading a
 * response, however slowly.
 */
#ifndef WIRE_HTTP_HTTP_SERVER_H
#define WIRE_HTTP_HTTP_SERVER_H

#include "lib/net/conn.h"
#include "lib/net/http/http1.h"

struct http_server;
struct http_request; /* one request on one connection; lives until its answer ends or `aborted` */

struct http_server_handlers {
    /* A request begins. Keep `ctx` with http_request_set_ctx. The head is valid during the call. */
    void (*begin)(void *server_ctx, struct http_request *r, const struct http_head *head);
    void (*body)(void *request_ctx, struct http_request *r, struct str bytes);
    void (*complete)(void *request_ctx, struct http_request *r); /* the body is complete */
    /* The client went away before the answer ended: r is gone after this call. */
    void (*aborted)(void *request_ctx, struct http_request *r);
    void (*drained)(void *request_ctx, struct http_request *r); /* may be NULL */
};

struct http_body_limit { /* a client must send so many more bytes of a body within this time */
    size_t bytes;
    int ms;
};

struct http_server_options {
    struct loop *loop;
    struct net net;
    struct tls_context *tls;                     /* NULL: plain */
    bool http2;         /* plain connections speak HTTP/2 from their first byte on */
    uint32_t streams;   /* of one HTTP/2 connection at once; 0: 250 */
    struct http_body_limit body_limit;           /* zeroed: 4 KB in 30 s */
    int head_ms;                                 /* for the TLS handshake, and for each head; 0: 10 s */
    bool any_upgrade;                            /* as http1_allow_any_upgrade */
    bool lenient;                                /* as http1_set_lenient; HTTP/2 allows as many headers */
    int listen_fd;                               /* taken over on success; non-blocking; -1: none */
    struct conn_group *group;                    /* of accepted connections, or NULL */
    const struct http_server_handlers *handlers; /* kept */
    void *ctx;
};

int http_server_new(const struct http_server_options *o,
                    struct http_server **ret_server) MUST_CHECK;
void http_server_free(struct http_server *s); /* aborts what is under way */
/* Serves a connection that the caller has accepted; takes it over on success. http2: as the option. */
int http_server_take(struct http_server *s, struct conn *c, const struct net_addr *peer,
                     bool http2) MUST_CHECK;
size_t http_server_connections(const struct http_server *s);

struct http_weighing {
    size_t (*holds)(void *request_ctx); /* what the application keeps for a request under way */
    void (*each)(void *ctx, struct conn *c, size_t bytes); /* must not close it */
    void *ctx;
};
/* Reports the bytes that each connection holds for its requests and responses. */
void http_server_weigh(struct http_server *s, const struct http_weighing *w);

void http_request_set_ctx(struct http_request *r, void *ctx);
/* The client's certificate: as tls_peer_cert; -E_NOT_FOUND on a plain connection. */
int http_request_peer_cert(struct http_request *r, struct cert_info *ret_info,
                           struct err *err) MUST_CHECK;
bool http_request_peer_expired_cert(struct http_request *r, struct cert_info *ret_info);
const struct tls *http_request_tls(struct http_request *r); /* NULL on a plain connection */
const struct net_addr *http_request_peer(const struct http_request *r);
int64_t http_request_connected_ms(const struct http_request *r); /* loop_now_ms at the accept */

/*
 * The answer: reply, then write*, then end. length -1: chunked (or until close for HTTP/1.0).
 * Headers Date, Content-Length, Transfer-Encoding and Connection are added. What is written to a
 * client that has gone is dropped: `aborted` follows. Once http_reply_unsent was above CONN_LOW,
 * `drained` tells when it has fallen below.
 */
void http_reply(struct http_request *r, int status, const struct http_header *headers,
                size_t header_count, int64_t length);
/* A 1xx before http_reply. An HTTP/1.0 client gets none. */
void http_reply_interim(struct http_request *r, int status, const struct http_header *headers,
                        size_t header_count);
void http_reply_write(struct http_request *r, struct str bytes);
/* The same, without copying where it can: bytes is empty then, and may be used again. */
void http_reply_give(struct http_request *r, struct buf *bytes);
void http_reply_end(struct http_request *r); /* r is gone after this call */
/* All at once, with a content type. r is gone after. */
void http_reply_whole(struct http_request *r, int status, const char *content_type,
                      struct str body);
/* The head is the whole answer: it ends an HTTP/2 stream itself. Before http_reply. */
void http_request_head_only(struct http_request *r);
/* The connection is closed after this answer. Before http_reply. */
void http_request_close_after(struct http_request *r);
/* The client has to open another connection for further requests. Before http_reply. */
void http_request_reconnect(struct http_request *r);
/*
 * After the last write, before end: fields sent behind the body. Copied.
 * Dropped from an HTTP/1 response that is not chunked.
 */
void http_reply_trailers(struct http_request *r, const struct http_header *fields, size_t count);
/* The body of an HTTP/2 request comes when its sender pleases: no least rate is asked of it. */
void http_request_unhurried(struct http_request *r);
size_t http_reply_unsent(const struct http_request *r);
/* conn_output_advanced of its connection, which HTTP/2 streams share. */
bool http_reply_advanced(struct http_request *r, struct conn_sample *sample);
void http_request_pause(struct http_request *r, bool paused); /* stops reading the body */
/* Gives the answer up in the middle: the connection is closed. r is gone after. */
void http_reply_abort(struct http_request *r);
/*
 * Answers 101 with these headers (Connection and Upgrade among them) and hands the connection over;
 * r is gone after. What the client has sent already arrives through the connection's new handlers,
 * in a later turn of the loop. NULL: out of memory; the connection is closed.
 */
struct conn *http_request_upgrade(struct http_request *r, const struct http_header *headers,
                                  size_t header_count, const struct conn_handlers *handlers,
                                  void *ctx);
/* As upgrade, but nothing is answered: for tunnels that pass on somebody else's answer. */
struct conn *http_request_take(struct http_request *r, const struct conn_handlers *handlers,
                               void *ctx);

#endif
