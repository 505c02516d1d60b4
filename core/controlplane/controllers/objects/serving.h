/* May a node have a serving certificate with these names? It may for its own name and for addresses that
 * are nobody else's: a certificate of the cluster's CA for the API's address would pass for the API.
 * A node that has stopped reporting has no hold on its addresses: DHCP gives them to others. A control
 * plane node keeps them until it reports others, or is removed. */
#ifndef CTL_SERVING_H
#define CTL_SERVING_H

#include "kube/client/cache.h"
#include "controlplane/controllers/ctl_int.h"
#include "lib/port/crypto.h"

struct serving_request {
    struct str user; /* who asks, as authenticated */
    unsigned usages; /* CTL_USAGE_* */
    const struct csr_info *info;
    const struct cache *nodes, *slices; /* Nodes, EndpointSlices */
    const struct net_addr *api_addrs;   /* CTL_API_ADDRS */
    const struct cluster_net *cluster;
    const struct cache *members;
};

/* Once for the two caches. */
int serving_index(struct cache *nodes, struct cache *slices) MUST_CHECK;
/* NULL: it may. Else why not, in the arena or constant. */
const char *serving_refused(struct arena *a, const struct serving_request *r);

#endif
