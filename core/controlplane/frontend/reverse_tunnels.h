/*
 * API server side of the reverse tunnels to kubelets that cannot be dialed. Such a node keeps a
 * multiplexed connection (lib/net/mux.h) open to one frontend of each control plane node. That
 * frontend exposes the kubelet on a loopback port and announces the port to the other local
 * frontends. TLS stays end to end, so the port grants no access. Only a node's own certificate can
 * open a tunnel under its name.
 */
#ifndef FRONT_REVERSE_TUNNELS_H
#define FRONT_REVERSE_TUNNELS_H

#include "lib/ipc/role_env.h"
#include "lib/net/client_pool.h"
#include "lib/net/http/http_server.h"

struct reverse_tunnels;

/* Takes the links to the other fronts. Lives as long as the process. */
int reverse_tunnels_new(struct role_env *env, struct client_pool_reporter reporter,
                        struct reverse_tunnels **ret_reverse_tunnels) MUST_CHECK;
/* Replaces *at if that node has a tunnel. The newest is used, since an older one may be dead but
 * not yet timed out. Accepts NULL for the first two arguments. Returns the pool in which the caller
 * must count its connection now (lib/net/conn_claim.h), or NULL without a tunnel. */
struct client_pool *reverse_tunnels_resolve(const struct reverse_tunnels *all, const char *node,
                                            struct net_addr *at);

enum reverse_tunnel_request { REVERSE_TUNNEL_NONE, REVERSE_TUNNEL_UNNEEDED, REVERSE_TUNNEL_WANTED };
enum reverse_tunnel_request reverse_tunnel_requested(const struct http_request *r,
                                                     const struct http_head *head);
/* Responds to a complete request for a tunnel, and frees r. */
void reverse_tunnels_accept(struct reverse_tunnels *all, struct http_request *r,
                            enum reverse_tunnel_request kind);

#endif
