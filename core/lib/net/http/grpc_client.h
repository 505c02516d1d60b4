/*
 * gRPC calls to one server, many at once over one HTTP/2 connection
 * (https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md). Without compression.
 *
 * Handlers run from the loop. From within them calls may be made, written to and cancelled; the client
 * may be freed only from within `closed`.
 *
 * Bounds: GRPC_CLIENT_MESSAGE_MAX for a message received: a larger one ends its call.
 */
#ifndef WIRE_HTTP_GRPC_CLIENT_H
#define WIRE_HTTP_GRPC_CLIENT_H

#include "lib/base/buf.h"
#include "lib/loop/loop.h"
#include "lib/port/net.h"
#include "lib/port/tls.h"
#include "lib/net/http/grpc_status.h"

struct grpc_client;
struct grpc_client_call; /* lives until `end`, or until it is cancelled */

enum { GRPC_CLIENT_MESSAGE_MAX = 16 * 1024 * 1024, GRPC_CLIENT_SENDING_MAX = 4 * 1024 * 1024 };

struct grpc_client_options {
    struct loop *loop;
    struct net net;
    struct tls_context *tls; /* whose ALPN is "h2"; NULL: plain; outlives the client */
    const char *server_name; /* verified with TLS */
    const char *authority;   /* HOST:PORT, as the server is called; copied */
    void (*opened)(void *ctx);
    /* The connection is lost or was never made; all calls have had their `end` before. Once, last. */
    void (*closed)(void *ctx, const char *message);
    void *ctx;
};
int grpc_client_new(const struct grpc_client_options *o, const struct net_addr *to,
                    struct grpc_client **ret_client) MUST_CHECK;
/* Over a connected socket, taken over on success, without TLS. It is open at once: `opened` does not come. */
int grpc_client_adopt(const struct grpc_client_options *o, int fd, struct grpc_client **ret_client) MUST_CHECK;
/* What was written still goes, as far as the socket takes it. Calls vanish without `end`. Accepts NULL. */
void grpc_client_free(struct grpc_client *c);

/* For the owner's timeouts; both in the loop's time. When the oldest unfinished call without `more` was sent;
 * -1: there is none. */
int64_t grpc_client_oldest_call_ms(const struct grpc_client *c);
/* When a large message last advanced, in either direction: other calls may be waiting behind it. Output is
 * sampled by this function, so call it several times per timeout. */
int64_t grpc_client_last_transfer_ms(struct grpc_client *c);

struct grpc_client_handlers {
    void (*message)(void *ctx, struct str bytes); /* borrowed for the call */
    /* Once, last: the call is gone. lost: the server's answer is not known, since the connection ended or
     * the answer was no gRPC; status is GRPC_UNAVAILABLE then. */
    void (*end)(void *ctx, enum grpc_status status, const char *message, bool lost);
};
/* Sends a request, of which `message` is the first message (copied). more: others follow by
 * grpc_client_write. handlers is kept. A header with_leader asks etcd to end the call when the server
 * has no leader. -E_CLOSED, -E_NOMEM, -E_TOO_LARGE. */
struct grpc_client_request {
    const char *path; /* "/etcdserverpb.KV/Range" */
    struct str message;
    bool more, with_leader;
    int timeout_s; /* tells the server when the caller gives up; 0: never. Not with with_leader. */
};
int grpc_client_send(struct grpc_client *c, const struct grpc_client_request *r, const struct grpc_client_handlers *handlers,
                     void *ctx, struct grpc_client_call **ret_call) MUST_CHECK;
int grpc_client_write(struct grpc_client_call *call, struct str message) MUST_CHECK;
void grpc_client_cancel(struct grpc_client_call *call); /* `end` does not come; accepts NULL */

#endif
