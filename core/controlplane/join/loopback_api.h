/*
 * The API at a port of 127.0.0.1, for programs that cannot use the Service `kubernetes`, such as
 * the agent of a network plugin. Each TCP connection is relayed to the first API server that
 * accepts it. TLS is between the client and that server, whose certificate names 127.0.0.1.
 */
#ifndef JOIN_LOOPBACK_API_H
#define JOIN_LOOPBACK_API_H

#include "kube/client/https.h"
#include "lib/net/pool_notes.h"

enum { LOOPBACK_API_CONNECTIONS = 256 }; /* a further one replaces the longest idle */

struct loopback_api;

struct loopback_api_options {
    struct loop *loop;
    struct net net;
    struct pool_notes *pool_notes; /* kept; or NULL */
    uint16_t port;
    /* The API servers, the best first. Returns how many. */
    size_t (*servers)(void *ctx, struct net_addr ret_servers[CLIENT_SERVERS]);
    void *ctx;
};

/* While the port is taken, that is logged and retried. -E_NOMEM. */
int loopback_api_new(const struct loopback_api_options *o,
                     struct loopback_api **ret_api) MUST_CHECK;
void loopback_api_free(struct loopback_api *l); /* accepts NULL */

#endif
