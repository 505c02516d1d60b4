/*
 * Gives the cluster's Nodes to peer_monitor.h, and passes on what it finds: to the service proxy
 * and the ingress proxy (node_silent_nodes), and to the control plane in the node's Lease
 * (kube/machine_api/silent_nodes.h). A node behind NAT neither probes nor is probed.
 */
#ifndef NODE_NETWORK_SILENT_PEERS_H
#define NODE_NETWORK_SILENT_PEERS_H

#include "node/kubelet/types.h"

struct silent_peers;

/* After routes_new. */
int silent_peers_new(struct node *n, struct silent_peers **ret_peers) MUST_CHECK;
void silent_peers_free(struct silent_peers *s);
/* The value of SILENT_NODES_ANNOTATION; NULL: there is none. */
const char *silent_peers_report(const struct silent_peers *s);

#endif
