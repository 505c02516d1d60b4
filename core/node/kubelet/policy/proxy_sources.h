/*
 * The addresses from which other nodes' ingress proxies connect to pods, as the members of policy
 * group 0. A node that runs release 0.1 is left out: it would pass on a forged tag
 * (drivers/rules/ingress_tag.h). Nodes are read only while a policy needs them.
 */
#ifndef NODE_POLICY_PROXY_SOURCES_H
#define NODE_POLICY_PROXY_SOURCES_H

#include "kube/client/cache.h"
#include "lib/base/map.h"
#include "node/kubelet/types.h"

struct proxy_sources { /* the caller sets the first three, and zeroes the rest */
    struct node *node;
    void (*changed)(void *ctx);
    void *ctx;
    struct cache_listener *listener;
    bool wanted, stale;
    struct map given; /* the addresses that the runtime has */
};

int proxy_sources_want(struct proxy_sources *s, bool wanted) MUST_CHECK;
/* Appends the entries that have gone and come. When a buffer has failed, only
 * proxy_sources_clear helps. */
void proxy_sources_take(struct proxy_sources *s, struct buf *gone, struct buf *come);
void proxy_sources_clear(struct proxy_sources *s); /* the runtime has none */
void proxy_sources_done(struct proxy_sources *s);

#endif
