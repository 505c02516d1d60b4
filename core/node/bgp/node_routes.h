/*
 * BGP's side in the role `node`. It checks the routes that the speaker has learned and has the
 * runtime install them. Those of an earlier process stay until the speaker has converged.
 *
 * It also records which peers have had a session since the pod network was set up. Only to those
 * does the speaker claim a preserved forwarding state (RFC 4724).
 */
#ifndef BGP_NODE_ROUTES_H
#define BGP_NODE_ROUTES_H

#include "lib/ipc/route_feed.h"
#include "lib/port/runtime.h"

struct bgp_node_routes;

struct bgp_node_options {
    struct loop *loop;
    struct runtime *runtime;
    struct route_feed *feed; /* NULL: no BGP, so learned routes are only removed */
    struct net_prefix cluster[2];
    int data_fd;
    bool network_exists; /* the kernel has the pod network from before this process */
    void (*warn)(void *ctx, const char *reason, const char *message);
    void *ctx;
};

/* Before the feed is complete. */
int bgp_node_routes_new(const struct bgp_node_options *o,
                        struct bgp_node_routes **ret_routes) MUST_CHECK;
/* The others accept NULL. */
void bgp_node_routes_free(struct bgp_node_routes *r);
/* This node's pod CIDR of a family; again when the runtime has restarted. */
void bgp_node_routes_set_own(struct bgp_node_routes *r, const struct net_prefix *pods);
/* The kernel has lost the route to this prefix; NULL: perhaps any. */
void bgp_node_routes_lost(struct bgp_node_routes *r, const struct net_prefix *to);

#endif
