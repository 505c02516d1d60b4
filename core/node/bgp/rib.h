/*
 * The routes that peers have advertised within the cluster CIDRs, and the best one for each prefix
 * (RFC 4271, 9.1). Those of a peer that restarts gracefully are kept meanwhile (RFC 4724, 4.2).
 * Nothing is advertised again.
 */
#ifndef BGP_RIB_H
#define BGP_RIB_H

#include "lib/base/map.h"
#include "lib/ipc/route_feed.h"
#include "node/bgp/update.h"

enum { BGP_PEER_PREFIXES = 250000 };

struct bgp_rib_peer {
    struct bgp_rib *rib;
    const char *name;
    struct loop_timer expiry; /* of stale routes */
    unsigned awaited;         /* families without End-of-RIB since this process started */
    unsigned restarts;        /* families, of its last OPEN */
    int64_t restart_ms;
    size_t count;
    bool warned;
};

struct bgp_rib { /* the caller sets the first five, and zeroes the rest */
    struct loop *loop;
    struct net_prefix cluster[2];
    /* next_hop NULL: the prefix has no route any more. */
    void (*changed)(void *ctx, const struct net_prefix *to, const struct net_addr *next_hop);
    void (*converged)(void *ctx); /* no peer is awaited any more */
    void *ctx;
    struct map destinations;
    struct bgp_rib_peer peers[ROUTE_FEED_PEERS];
    size_t peer_count;
};

struct bgp_rib_peer *bgp_rib_add_peer(struct bgp_rib *rib, const char *name); /* name is kept */
void bgp_rib_each(const struct bgp_rib *rib); /* calls `changed` for every prefix */
void bgp_rib_done(struct bgp_rib *rib);

/* families: those of the session. */
void bgp_rib_established(struct bgp_rib_peer *p, const struct bgp_open *theirs, unsigned families);
/* 0, or the error that ends the session. */
unsigned bgp_rib_update(struct bgp_rib_peer *p, const struct bgp_update *u);
void bgp_rib_closed(struct bgp_rib_peer *p, bool graceful);

#endif
