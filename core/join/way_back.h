/*
 * A worker's side of front/reverse_tunnels.h: a trunk to each API server, whose streams lead to
 * this machine's kubelet and nowhere else. One that breaks is made again.
 */
#ifndef JOIN_WAY_BACK_H
#define JOIN_WAY_BACK_H

#include "client/https.h"

struct way_back;

struct way_back_options {
    struct loop *loop;
    struct net net;
    struct tls_context *tls; /* with the node's certificate; outlives it */
    struct net_addr kubelet; /* as API servers would dial it */
    bool always;             /* else only to those that see this node under another address */
};

int way_back_new(const struct way_back_options *o, struct way_back **ret_way) MUST_CHECK;
void way_back_free(struct way_back *w); /* accepts NULL */
/* All of them, at most CLIENT_SERVERS. */
void way_back_set_servers(struct way_back *w, const struct client_server *servers, size_t count);

#endif
