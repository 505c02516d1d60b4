/*
 * A worker's side of controlplane/frontend/reverse_tunnels.h: a carrier connection to each API
 * server, whose streams lead to this machine's kubelet and nowhere else. One that breaks is made
 * again.
 */
#ifndef JOIN_REVERSE_TUNNEL_H
#define JOIN_REVERSE_TUNNEL_H

#include "kube/client/https.h"

struct reverse_tunnel;

struct reverse_tunnel_options {
    struct loop *loop;
    struct net net;
    struct tls_context *tls;    /* with the node's certificate; outlives it */
    struct net_addr kubelet;    /* as API servers would dial it */
    bool always;                /* else only to those that see this node under another address */
    void (*decided)(void *ctx); /* an API server has said whether it needs one */
    void *ctx;
};

int reverse_tunnel_new(const struct reverse_tunnel_options *o,
                       struct reverse_tunnel **ret_tunnel) MUST_CHECK;
/* Whether it is configured, or an API server has seen NAT. Accepts NULL. */
bool reverse_tunnel_is_needed(const struct reverse_tunnel *w);
void reverse_tunnel_free(struct reverse_tunnel *w); /* accepts NULL */
/* All of them, at most CLIENT_SERVERS. */
void reverse_tunnel_set_servers(struct reverse_tunnel *w, const struct client_server *servers,
                                size_t count);

#endif
