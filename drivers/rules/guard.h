/*
 * A pod speaks only as itself. What enters the bridge from its link must have its hardware address
 * and be IP from one of its addresses to the gateway, where the policies are, or ARP or neighbour
 * discovery that tells the truth. All else is dropped, router advertisements too.
 */
#ifndef DRIVERS_RULES_GUARD_H
#define DRIVERS_RULES_GUARD_H

#include "base/err.h"
#include "port/net.h"

struct guard_macs {
    uint8_t pod[6], gateway[6];
};

/* link: the pod's on the node. -E_UNSUPPORTED: the kernel cannot filter on a bridge. */
int guard_set(const char *link, const struct guard_macs *macs, const struct net_addr *addrs,
              size_t count, struct err *err) MUST_CHECK;
int guard_remove(const char *link, struct err *err) MUST_CHECK; /* 0 when there is none */

#endif
