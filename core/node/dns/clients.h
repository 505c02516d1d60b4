/* Who may query the sockets at the node's address: pods and nodes, but not the rest of the LAN. */
#ifndef DNS_CLIENTS_H
#define DNS_CLIENTS_H

#include "node/dns/zone.h"

/* Adds an index to the zone's slices. */
int clients_init(struct zone *z) MUST_CHECK;
bool clients_include(const struct zone *z, const struct net_addr *peer);

#endif
