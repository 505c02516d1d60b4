/*
 * Who does not get a port on a node, because another holds it (node/service_proxy/port_holders.h).
 * Load balancers are not listed here; see node_balancer.h.
 *
 * The Node's annotation is JSON, and absent without a conflict:
 *
 * - release: the Node's osImage. Releases up to 0.4.0 do not remove the annotation after a
 * rollback.
 * - lost: [{port, loser, holder}]. Without a holder, the loser cannot listen for another reason.
 * - more: how many did not fit into `lost`.
 * - ingress: the port list of all that the ingress proxy does not serve.
 */
#ifndef MACHINE_API_PORT_CONFLICTS_H
#define MACHINE_API_PORT_CONFLICTS_H

#include "lib/codec/json.h"

#define NODE_PORT_CONFLICTS "machine.keelson.dev/port-conflicts"
#define PORT_CONFLICT_EVENT \
    "is in use on node %s, and gets no traffic there: choose another, or see keelson health"

enum { PORT_CONFLICTS_NAMED = 16 };

/* Adds the annotation to a merge patch of the Node, or its removal. */
void port_conflicts_put(struct arena *a, struct json *patch, const struct json *node,
                        struct json *conflicts);
/* NULL if it is absent, malformed or out of date. */
const struct json *port_conflicts_get(struct arena *a, const struct json *node);

#endif
