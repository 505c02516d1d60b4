/*
 * The node's copy of the CertificateRevocations. The kubelet port enforces it from its first
 * connection on, and the rescue port reads its file while the API is down.
 */
#ifndef NODE_SERVER_REVOCATIONS_H
#define NODE_SERVER_REVOCATIONS_H

#include "kube/client/cache.h"
#include "lib/net/revocation_list.h"

struct node;

struct node_revocations {
    struct node *node;
    struct conn_group connections; /* of the kubelet port */
    struct revocation_list list;
    bool damaged;        /* the file could not be read or written */
    bool failing;        /* the last update failed, and that was reported */
    struct cache *cache; /* NULL while the cluster has none */
    struct cache_listener *listener;
    struct loop_timer update;
    bool announced;
};

/* Loads the file. */
void node_revocations_init(struct node_revocations *r, struct node *n);
void node_revocations_done(struct node_revocations *r);

#endif
