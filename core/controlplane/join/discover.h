/*
 * Looks for the API servers of clusters on this machine's LAN by multicast DNS (wire/mdns.h), for who
 * joins with a token alone. What is found is where somebody says that a cluster is: it is believed when
 * its cluster-info is signed with the token, like that of any endpoint.
 */
#ifndef JOIN_DISCOVER_H
#define JOIN_DISCOVER_H

#include "controlplane/join/find.h"

#define DISCOVER_HOST_ADVICE \
    "A control plane on a Linux host needs --listen 0.0.0.0:6443, and that port open in its firewall"

struct discover;

/* found: once, from the loop, when somebody has answered; until then it goes on asking. One of each cluster
 * first, then the others. Those of join.ca_hash, where it is given, come before all. */
int discover_new(const struct join_site *site, void (*found)(void *ctx, const struct client_server *servers, size_t count),
                 void *ctx, struct discover **ret_discover) MUST_CHECK;
void discover_free(struct discover *d); /* accepts NULL; fine inside found */

#endif
