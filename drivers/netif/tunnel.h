/*
 * The tunnel to nodes that are behind a router: one VXLAN link, made when the first one needs it.
 * A node's end has the network address of its pods' range, and the hardware address that follows
 * from it (netif_mac), so nodes need to tell each other nothing.
 */
#ifndef DRIVERS_NETIF_TUNNEL_H
#define DRIVERS_NETIF_TUNNEL_H

#include "port/runtime.h"

#define TUNNEL_LINK "keelson-vxlan"
enum { TUNNEL_PORT = 4789, TUNNEL_ID = 107 };

/* For one round of changes. */
struct tunnel {
    int fd;       /* rtnetlink; the caller's */
    int index;    /* 0: there is none */
    uint32_t mtu; /* 0: none yet; the least that a peer needs */
    bool used;    /* by a peer of this round */
};

void tunnel_find(struct tunnel *t, int fd);
/* Pods of r->to are reached through it; link: that which leads to r->via; own: this node's pods. */
int tunnel_route(struct tunnel *t, const struct net_prefix *own, const struct runtime_route *r,
                 int link, struct err *err) MUST_CHECK;
/* Forgets the peer that has this range, if there is one. */
int tunnel_forget(const struct tunnel *t, const struct net_prefix *range,
                  struct err *err) MUST_CHECK;

#endif
