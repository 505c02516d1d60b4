/* One HTTP/2 connection to the API that several hollow nodes share, each under its own name by
 * impersonation: a connection for each watch of 5,000 nodes is more than one process may have.
 * Connects when needed. Requests have no time limit. */
#ifndef BENCH_HOLLOW_SHARED_CONN_H
#define BENCH_HOLLOW_SHARED_CONN_H

#include "kube/client/client.h"
#include "lib/net/conn.h"

struct shared_conn {
    struct loop *loop;
    struct tls_context *tls;
    const struct net_addr *server; /* read at each connect */
    struct conn *conn;
    struct nghttp2_session *session;
    struct list calls;
    struct loop_timer flush;
};

void shared_conn_init(struct shared_conn *t, struct loop *loop, struct tls_context *tls,
                      const struct net_addr *server);
/* As client_transport_ops. A request that is NULL is not sent, and answered with 201. */
int shared_conn_send(struct shared_conn *t, const char *user, const struct client_request *r,
                     const struct client_handlers *h, void *ctx,
                     struct client_call **ret_call) MUST_CHECK;
void shared_conn_cancel(void *self, struct client_call *call);

#endif
