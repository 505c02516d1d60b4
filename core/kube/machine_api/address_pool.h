/* AddressPool parsing, shared by the API server, the controller and the nodes. */
#ifndef PORT_ADDRESS_POOL_H
#define PORT_ADDRESS_POOL_H

#include "lib/port/net.h"

/* The condition of a Service that is true while its balancer's address is from a pool. */
#define ADDRESS_POOL_CONDITION "machine.keelson.dev/AddressAssigned"
/* Part of its message while an address is withheld for other namespaces. */
#define ADDRESS_POOL_OVER_SHARE "has used up its share of AddressPool"

struct address_range { /* of one family; both ends belong to it */
    struct net_addr first, last;
};

/* "192.0.2.7", "192.0.2.16/28" or "192.0.2.10-192.0.2.20", and so for IPv6. -E_SYNTAX. */
int address_range_parse(struct str text, struct address_range *ret_range) MUST_CHECK;
bool address_range_contains(const struct address_range *r, const struct net_addr *addr);
/* Drops its first address. False: that is the only one. */
bool address_range_shift(struct address_range *r);

#endif
