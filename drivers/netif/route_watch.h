/*
 * Detects that routes to other nodes' pods may have been removed or replaced: network managers
 * delete routes that they do not know, and the kernel silently drops those of an interface that
 * goes down. Needs no privileges.
 */
#ifndef DRIVERS_NETIF_ROUTE_WATCH_H
#define DRIVERS_NETIF_ROUTE_WATCH_H

#include "lib/loop/loop.h"
#include "lib/port/net_prefix.h"
#include "lib/port/route_probe.h"

struct route_watch {
    /* range: of a route of ours, a tunnel's neighbor entry, or an address of the machine that was
     * removed or replaced. NULL: any route may be missing, or the machine has joined a network. */
    void (*lost)(void *ctx, const struct net_prefix *range);
    void *ctx;
    struct loop *loop; /* NULL: not open */
    struct loop_fd news;
};

int route_watch_open(struct route_watch *w, struct loop *loop,
                     void (*lost)(void *ctx, const struct net_prefix *range), void *ctx,
                     struct err *err) MUST_CHECK;
void route_watch_close(struct route_watch *w);

extern const struct route_probe netif_route_probe; /* for routes that exist but lose packets */

#endif
