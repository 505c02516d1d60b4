/*
 * The host's own addresses and routes, as desired state. They carry a protocol number of their own,
 * so those of the kernel, of pods and of other programs are left alone.
 */
#ifndef KERNEL_GLUE_NETLINK_MANAGED_H
#define KERNEL_GLUE_NETLINK_MANAGED_H

#include "lib/base/err.h"
#include "lib/port/net_prefix.h"

struct managed_entry {
    int index; /* of the link */
    struct net_prefix prefix;
    uint32_t metric;     /* of an address: that of its subnet's route. Above 0 for IPv6 */
    struct net_addr via; /* of a route; family 0: none */
    bool onlink;         /* `via` is a neighbor although no route leads to it */
};

/* Each adds the missing entries, in order, and removes the ones that are not listed. After a
 * failure it goes on with the other entries, and returns the first error. fd: a socket of
 * netlink_open(NETLINK_ROUTE_FAMILY). */
int managed_addresses_sync(int fd, const struct managed_entry *wanted, size_t count,
                           struct err *err) MUST_CHECK;
int managed_routes_sync(int fd, const struct managed_entry *wanted, size_t count,
                        struct err *err) MUST_CHECK;

#endif
