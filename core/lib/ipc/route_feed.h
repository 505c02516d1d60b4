/*
 * Sends the routes to advertise from `node` to `bgp`. Nothing is sent until the node's proxy rules
 * are installed; then, and on each new link, all routes and COMPLETE; after that only changes.
 * Every function accepts NULL for a node without BGP.
 */
#ifndef LINK_ROUTE_FEED_H
#define LINK_ROUTE_FEED_H

#include "lib/base/str.h"
#include "lib/ipc/imsg.h"
#include "lib/loop/loop.h"

enum route_feed_type {
    ROUTE_FEED_PODS = 1,
    ROUTE_FEED_SERVICE,
    ROUTE_FEED_GONE,
    ROUTE_FEED_COMPLETE, /* with PRESERVED and each CLUSTER_CIDR */
    /* from `bgp`, which answers COMPLETE with its whole state */
    ROUTE_FEED_SESSIONS,  /* with PRESERVED */
    ROUTE_FEED_LEARNED,   /* without a NEXT_HOP: withdrawn */
    ROUTE_FEED_CONVERGED, /* all routes have been sent */
};
enum route_feed_tag {
    ROUTE_FEED_PREFIX = 1, /* "192.0.2.7/32" */
    ROUTE_FEED_NEXT_HOP,
    ROUTE_FEED_CLUSTER_CIDR,
    /* A bit for each peer that has had a session since the node's forwarding state was built. */
    ROUTE_FEED_PRESERVED,
};
enum { ROUTE_FEED_PEERS = 8 };

struct route_feed_handlers {
    void (*describe)(void *ctx, struct imsg_out *complete); /* adds its fields */
    void (*message)(void *ctx, const struct imsg_in *m);
};

struct route_feed;

int route_feed_new(struct loop *loop, struct route_feed **ret_feed) MUST_CHECK;
void route_feed_free(struct route_feed *f);
void route_feed_listen(struct route_feed *f, const struct route_feed_handlers *handlers, void *ctx);
int route_feed_attach(struct route_feed *f, int fd) MUST_CHECK; /* takes fd over on success */
void route_feed_detach(struct route_feed *f);                   /* nothing more is said */
/* Until it is removed as often as it was added. type: PODS or SERVICE. 0, -E_NOMEM. */
int route_feed_add(struct route_feed *f, enum route_feed_type type, struct str prefix) MUST_CHECK;
void route_feed_remove(struct route_feed *f, struct str prefix);
void route_feed_complete(struct route_feed *f); /* the first call counts */

#endif
