/*
 * A gRPC server over wire/http/http_server's HTTP/2: methods by path, messages whole. Plaintext, without
 * compression. A caller's deadline is its own business: it cancels.
 *
 * Bounds: GRPC_MESSAGE_MAX for a message, GRPC_RECEIVING_MAX for all that are being received.
 */
#ifndef WIRE_HTTP_GRPC_SERVER_H
#define WIRE_HTTP_GRPC_SERVER_H

#include "lib/base/buf.h"
#include "lib/loop/loop.h"
#include "lib/port/net.h"
#include "lib/net/http/grpc_status.h"

enum {
    GRPC_MESSAGE_MAX = 2 * 1024 * 1024,
    GRPC_RECEIVING_MAX = 64 * 1024 * 1024,
    GRPC_ANSWER_MAX = 15 * 1024 * 1024, /* one message sent */
    GRPC_STREAMS = 1000,                /* calls at once on one connection */
};

struct grpc_server;
struct grpc_call; /* lives until grpc_finish or `gone` */

struct grpc_method {
    const char *path; /* "/etcdserverpb.KV/Range"; NULL ends a table */
    /* A message of the client: the only one, after which it sends nothing, or one of many. Borrowed
     * for the call, from within which the call may be finished. */
    void (*message)(void *server_ctx, struct grpc_call *c, struct str bytes);
    /* NULL: one message. Else many: the client has sent the last one. */
    void (*ended)(void *server_ctx, struct grpc_call *c);
    /* The client has taken what had gathered above GRPC_UNSENT_HIGH. May be NULL. */
    void (*drained)(void *server_ctx, struct grpc_call *c);
    /* The call was cancelled or its connection lost: c is gone after. May be NULL. */
    void (*gone)(void *server_ctx, struct grpc_call *c);
};

enum { GRPC_UNSENT_HIGH = 256 * 1024 };

/* methods is kept, and so is name, with which refusals for a bound begin. listen_fd: taken over on success. */
int grpc_server_new(struct loop *loop, struct net net, int listen_fd, const struct grpc_method *methods,
                    const char *name, void *ctx, struct grpc_server **ret_server) MUST_CHECK;
void grpc_server_free(struct grpc_server *s); /* the calls are `gone`; accepts NULL */

void grpc_call_set_ctx(struct grpc_call *c, void *ctx);
void *grpc_call_ctx(const struct grpc_call *c); /* NULL at first */
const struct grpc_method *grpc_call_method(const struct grpc_call *c);

/* A message is made in a buffer that grpc_message_init began. */
void grpc_message_init(struct buf *b);
/* Sends it; the buffer is empty then. A message that failed (too large, no memory) ends the
 * call with RESOURCE_EXHAUSTED: false, and the call is gone. */
bool grpc_send(struct grpc_call *c, struct buf *message) MUST_CHECK;
size_t grpc_unsent(const struct grpc_call *c);
void grpc_finish(struct grpc_call *c, enum grpc_status status, const char *message);
/* The answer to a call of one message: sends it and finishes. */
void grpc_answer(struct grpc_call *c, struct buf *message);

#endif
