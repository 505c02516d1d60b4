/*
 * Layer 2 announcement: elects which node on a link responds to ARP or NDP for an address that all
 * of them could serve. The election needs no control plane. Sans-I/O; the caller supplies the time.
 *
 *              no claim for 500 ms, and up to 100 more by rank
 *   WAITING ---------------------------------------------------> HELD
 *           <---------------------------------------------------
 *              a claim of a node with a better rank
 *
 * Every 150 ms a node broadcasts a claim of all that it holds: EtherType 0x88b5 (IEEE 802,
 * local experimental), "klb1" or for IPv6 "klb6", a count in one byte, the addresses. It is no ARP,
 * since switches limit that. A rank is a hash of node and address, which spreads addresses over
 * nodes. A node that comes later takes nothing away.
 */
#ifndef WIRE_ANNOUNCER_H
#define WIRE_ANNOUNCER_H

#include "lib/base/map.h"
#include "lib/net/neighbor.h"

struct announcer { /* the caller sets the first four, and zeroes the rest */
    uint8_t mac[NEIGHBOR_MAC];
    bool ipv6; /* all its addresses are of one family */
    void (*send)(void *ctx, struct str frame);
    void *ctx;
    struct map addresses;
    int64_t claim_ms; /* when the next is due */
};

void announcer_done(struct announcer *a);
/* This node can serve the address, until it is removed as often as it was added. 0, -E_NOMEM. */
int announcer_add(struct announcer *a, const struct net_addr *addr, int64_t now_ms) MUST_CHECK;
void announcer_remove(struct announcer *a, const struct net_addr *addr);
/* The node has been deaf: it holds nothing, and listens before it takes anything. */
void announcer_restart(struct announcer *a, int64_t now_ms);
void announcer_hear(struct announcer *a, struct str frame, int64_t now_ms);
/* To be called after adding, and again in as many ms as it returns; -1: it has no addresses. */
int64_t announcer_step(struct announcer *a, int64_t now_ms);

#endif
