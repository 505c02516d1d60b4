/*
 * The other nodes as this one knows them, and the changes of routes that follow. What a node claims
 * is bounded: only ranges of the cluster's that touch no other node's, only addresses outside of
 * those, and no other node's key. Who came first keeps what it has. No call but peers_clear
 * costs more with more nodes; nodes that are refused are tried again when another
 * one gives something up.
 */
#ifndef NODE_NETWORK_PEERS_H
#define NODE_NETWORK_PEERS_H

#include "node/network/offer.h"
#include "node/network/ranges.h"

struct peers {
    struct runtime_routes own; /* this node, as offering_describe has it */
    struct offer offer;        /* and what it offers */
    struct buf changes;        /* struct runtime_route; when it has failed, all must begin anew */
    struct map by_name, by_key;
    struct ranges ranges[2];
    struct list refused, rekeyed;
    bool key_turned; /* this node's, since the last peers_renew: earlier handshakes prove nothing */
    unsigned preferring[TUNNEL_KINDS], having[TUNNEL_KINDS]; /* nodes, by the kinds they offer */
};

void peers_init(struct peers *p);
void peers_clear(struct peers *p); /* frees all, and is as after peers_init */
/* node NULL: it is gone. False: nothing that counts has changed. */
bool peers_set(struct peers *p, const char *name, const struct json *node);
/* When two ends learn a key in the same moment their handshakes cross, and WireGuard waits five
 * seconds. So one of the two begins anew while none has come about, at the 1st, 2nd, 4th and 8th
 * call after a node's key was new. With `renew` false it only forgets that they are. */
void peers_renew(struct peers *p, bool renew);
/* The first few, with their reasons. */
void peers_tell_refused(const struct peers *p, struct buf *out);

#endif
