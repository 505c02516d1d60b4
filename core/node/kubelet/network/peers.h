/*
 * The table of peer nodes, and the route changes that follow from it. A Node is validated: its pod
 * CIDRs must lie in the cluster CIDR and overlap no other node's, its addresses must lie outside
 * of it, and its WireGuard key must be unique. In a conflict the first node wins; rejected nodes
 * are retried when another releases something. Only peers_clear costs more with more nodes.
 */
#ifndef NODE_NETWORK_PEERS_H
#define NODE_NETWORK_PEERS_H

#include "node/kubelet/network/cidr_set.h"
#include "node/kubelet/network/fallback_monitor.h"
#include "node/kubelet/network/tunnel_offer.h"

struct peers {
    struct runtime_routes own; /* this node, as tunnel_manager_describe has it */
    struct offer offer;        /* and what it offers */
    struct buf changes;        /* struct runtime_route; when it has failed, all must begin again */
    struct fallback_monitor *monitor;
    struct map by_name, by_key;
    struct cidr_set ranges[2];
    struct list refused, rekeyed;
    bool
        key_rotated; /* this node's, since the last peers_renew: earlier handshakes prove nothing */
    unsigned preferring[TUNNEL_KINDS], having[TUNNEL_KINDS]; /* nodes, by the kinds they offer */
};

void peers_init(struct peers *p, struct fallback_monitor *monitor);
void peers_clear(struct peers *p); /* frees all, and is as after peers_init */
/* node NULL: it is gone. False: nothing that counts has changed. */
bool peers_set(struct peers *p, const char *name, const struct json *node);
/* When two ends learn a key in the same moment their handshakes cross, and WireGuard waits five
 * seconds. So one of the two begins again while none has come about, at the 1st, 2nd, 4th and 8th
 * call after a node's key was new. With `renew` false it only forgets that they are. */
void peers_renew(struct peers *p, bool renew);
/* For the monitor. False: no such peer has a route of `auto`, or it does not run Keelson. */
bool peers_target(const struct peers *p, const char *name, struct fallback_target *ret_target);
/* Adds the peer's route to the changes, with the state that the monitor has now. */
void peers_reroute(struct peers *p, const char *name);
/* The first few, with their reasons. */
void peers_report_refused(const struct peers *p, struct buf *out);

#endif
