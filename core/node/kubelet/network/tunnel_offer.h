/*
 * Negotiation of the overlay tunnel type (VXLAN, IPIP, GRE, UDP, WireGuard) through Node
 * annotations. A node opens a type before it offers it, and closes one only a while after the last
 * node has left it. Routes follow the offers as the API server has them, this node's own too: so
 * both ends switch at the same moment, and nothing changes while the control plane is down.
 */
#ifndef NODE_NETWORK_TUNNEL_OFFER_H
#define NODE_NETWORK_TUNNEL_OFFER_H

#include "node/kubelet/types.h"

struct offer {
    enum tunnel_kind kind; /* that it prefers */
    unsigned open;         /* bits by kind; `kind` is among them */
    struct tunnel_key key;
};

struct offer offer_read(const struct json *node);
bool offer_same(const struct offer *a, const struct offer *b);
enum tunnel_kind offer_choose(const struct offer *from, const struct offer *to);

/* Keeps this node's offer as keelson.yaml and the annotation machine.keelson.dev/tunnel want it. */
struct tunnel_manager;

int tunnel_manager_new(struct node *n, struct tunnel_manager **ret_tunnel_manager) MUST_CHECK;
void tunnel_manager_free(struct tunnel_manager *o);
void tunnel_manager_run(struct tunnel_manager *o,
                        bool running); /* whether there is a runtime to ask */
void tunnel_manager_peers(struct tunnel_manager *o,
                          unsigned preferred); /* kinds, by any other node */
/* Fills in what is of this node; `self` has the key of `offered`. */
void tunnel_manager_describe(const struct tunnel_manager *o, const struct offer *offered,
                             struct runtime_routes *routes);
const char *tunnel_manager_failure(const struct tunnel_manager *o); /* NULL: none */

#endif
