/*
 * Queries the LAN for control plane nodes by multicast DNS (lib/net/mdns.h): on every interface and
 * in both families, after 1, 2, 4 and then every 8 seconds. Anyone can respond, so a response only
 * says where to try.
 */
#ifndef JOIN_BROWSE_H
#define JOIN_BROWSE_H

#include "controlplane/join/find.h"
#include "lib/net/mdns.h"

struct browse;

/* For each response, from the loop. `from` is one of the service's addresses. Must not free the
 * browse. */
typedef void browse_fn(void *ctx, const struct mdns_service *service, const struct net_addr *from);

int browse_new(const struct join_site *site, browse_fn *fn, void *ctx,
               struct browse **ret_browse) MUST_CHECK;
void browse_free(struct browse *b); /* accepts NULL */

#endif
