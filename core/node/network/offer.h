/*
 * The tunnels that a node offers to the others, in annotations of its Node. A node opens a kind
 * before it offers it, and closes one only a while after the last node has left it. Routes follow
 * the offers as the API has them, this node's own too: so both ends change at the same moment, and
 * nothing changes while the control plane is away.
 */
#ifndef NODE_NETWORK_OFFER_H
#define NODE_NETWORK_OFFER_H

#include "node/types.h"

struct offer {
    enum tunnel_kind kind; /* that it prefers */
    unsigned open;         /* bits by kind; `kind` is among them */
    struct tunnel_key key;
};

struct offer offer_read(const struct json *node);
bool offer_same(const struct offer *a, const struct offer *b);
enum tunnel_kind offer_choose(const struct offer *from, const struct offer *to);

/* Keeps this node's offer as keelson.yaml and the annotation machine.keelson.dev/tunnel want it. */
struct offering;

int offering_new(struct node *n, struct offering **ret_offering) MUST_CHECK;
void offering_free(struct offering *o);
void offering_run(struct offering *o, bool running);         /* whether there is a runtime to ask */
void offering_peers(struct offering *o, unsigned preferred); /* kinds, by any other node */
/* Fills in what is of this node; `self` has the key of `offered`. */
void offering_describe(const struct offering *o, const struct offer *offered,
                       struct runtime_routes *routes);
const char *offering_failure(const struct offering *o); /* NULL: none */

#endif
