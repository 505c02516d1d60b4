/*
 * Routes from this node to the pods of all others: spec.podCIDRs by way of the node's InternalIP.
 * Kept in step with the Node objects, and given to the runtime, which knows where a tunnel is needed.
 * What a node may claim is in peers.h, how the kind of tunnel is agreed on in tunnel_offer.h,
 * and when `auto` leaves a direct route in fallback.h.
 */
#ifndef NODE_NETWORK_ROUTES_H
#define NODE_NETWORK_ROUTES_H

#include "node/kubelet/types.h"

struct routes;

int routes_new(struct node *n, struct routes **ret_routes) MUST_CHECK;
void routes_free(struct routes *r);
void routes_start(struct routes *r); /* the pods' network is made (again) */
void routes_stop(struct routes *r);  /* the runtime is gone */
void routes_restore(struct routes *r); /* the kernel may lack any route, tunnel or its filter */
/* Whether the tunnels have been asked for once. Pods wait for that, since their MTU depends on it. */
bool routes_begun(const struct routes *r);
/* Whether other nodes have pods' ranges, and what of them cannot be reached; NULL: nothing. */
bool routes_any(const struct routes *r);
const char *routes_failure(const struct routes *r);
struct cache *routes_nodes(const struct routes *r); /* all Nodes */

#endif
