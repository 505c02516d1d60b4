/*
 * LoadBalancer Services at the nodes' own addresses: what the controller and the nodes exchange.
 *
 *  1. The controller reserves the Service's ports, for one Service each, in NODE_PORTS_CONDITION.
 *  2. It lists nodes' addresses in status.loadBalancer with ipMode Proxy, so that no node
 *     intercepts traffic for another.
 *  3. A listed node opens the reserved ports that nobody else holds there. It names the others
 *     in its Node's NODE_PORTS_IN_USE, and the controller reports them on the Service.
 *
 * The condition's message and the annotation are port lists: "TCP/80, UDP/53".
 */
#ifndef CLIENT_NODE_BALANCER_H
#define CLIENT_NODE_BALANCER_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

#define NODE_PORTS_CONDITION      "machine.keelson.dev/PortsReserved"
#define NODE_ADDRESSES_CONDITION  "machine.keelson.dev/NodeAddressesAssigned"
#define NODE_PORTS_IN_USE         "machine.keelson.dev/ports-in-use"
#define NODE_PORT_CONFLICT_REASON "PortConflict" /* of NODE_ADDRESSES_CONDITION */
#define NODE_EXCLUDED_LABEL       "node.kubernetes.io/exclude-from-external-load-balancers"

enum { PORT_NAME_BYTES = 16 };

/* "TCP/80". protocol "": TCP. */
const char *port_name(const char *protocol, int64_t number, char ret_name[PORT_NAME_BYTES]);
/* The same for an entry of a Service's spec.ports. */
const char *port_name_of(const struct json *port, char ret_name[PORT_NAME_BYTES]);
/* Takes the first name from *rest. False: there is none. */
bool port_list_next(struct str *rest, struct str *ret_name);
/* Adds each name of the list to a set. -E_NOMEM. */
int port_list_index(struct str list, struct map *set) MUST_CHECK;
void port_list_add(struct buf *list, struct str name);
/* Those that are reserved for the Service; empty: none. */
struct str port_list_reserved(const struct json *service);

#endif
