/*
 * Nodes whose kernel has stopped responding to another node's probes
 * (node/kubelet/network/peer_monitor.h). Each node decides that for itself.
 */
#ifndef MACHINE_API_SILENT_NODES_H
#define MACHINE_API_SILENT_NODES_H

#include "lib/base/map.h"
#include "lib/codec/json.h"
#include "lib/port/net.h"

/* An annotation of a node's Lease: the names of the peers that it finds silent, sorted and
 * separated by commas. It is absent if there are none. A change renews the Lease at once. The list
 * has only peers that have responded since the kubelet started. Of more than SILENT_NODES_MAX, it
 * prefers those that the node watches. */
#define SILENT_NODES_ANNOTATION "machine.keelson.dev/silent-nodes"
enum { SILENT_NODES_MAX = 16 };

struct silent_nodes { /* all-zero is empty */
    struct map names, addresses;
};

/* Adds a Node, with its first InternalIP of each family. No probe has shown that a further one is
 * silent, or even the node's. -E_NOMEM. */
int silent_nodes_add(struct silent_nodes *s, const struct json *node) MUST_CHECK;
void silent_nodes_clear(struct silent_nodes *s);
/* Whether an endpoint of an EndpointSlice is on one of them: by its nodeName, or else by its
 * address. Accepts NULL for s and for the endpoint. */
bool silent_nodes_have_endpoint(const struct silent_nodes *s, const struct json *endpoint,
                                const struct net_addr *addr);

#endif
