/*
 * The client's side of an HTTP/2 connection: many requests at once, each with its streamed
 * response. Handlers run from the loop, and may free any stream and the client.
 *
 * A request that times out while nothing at all has arrived on the connection, not even for a PING
 * at half the time, ends the connection too. Otherwise every later request would go to a connection
 * that is dead.
 */
#ifndef WIRE_HTTP_HTTP2_CLIENT_H
#define WIRE_HTTP_HTTP2_CLIENT_H

#include "lib/net/http/http_client.h"

struct http2_client;
struct http2_stream;

struct http2_client_options {
    struct loop *loop;
    int idle_ms; /* it closes after so long without a stream */
    /* Once, after the end of all its streams, unless it was freed. It still has to be freed. */
    void (*closed)(void *ctx);
    void *ctx;
};

/* Takes the open connection over on success. -E_NOMEM. */
int http2_client_new(const struct http2_client_options *o, struct conn *conn,
                     struct http2_client **ret_client) MUST_CHECK;
void http2_client_free(struct http2_client *c); /* after all its streams; accepts NULL */
/* Whether one more stream would start at once, and with the current certificate. */
bool http2_client_has_room(const struct http2_client *c);
/* It gets no more streams, and closes after the last one. */
void http2_client_retire(struct http2_client *c);

/* As http_call_new, with a whole body. Of the head, handlers get only the status. `end` comes with
 * -E_CLOSED if the connection or the stream was lost. stall_ms: if not 0, it ends with -E_TIMEOUT
 * after so long without progress, up to a quarter later. -E_NOMEM, -E_CLOSED. */
int http2_stream_new(struct http2_client *c, const struct http_call_options *o, int stall_ms,
                     struct http2_stream **ret_stream) MUST_CHECK;
void http2_stream_free(struct http2_stream *s); /* cancels one that has not ended; accepts NULL */

#endif
