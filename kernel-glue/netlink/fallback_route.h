/* Routes in the IPv4 table `default`, which the kernel reads only if the main table has no route
 * for an address, not even a default route (ip-rule(8)). */
#ifndef KERNEL_GLUE_NETLINK_FALLBACK_ROUTE_H
#define KERNEL_GLUE_NETLINK_FALLBACK_ROUTE_H

#include "lib/base/err.h"
#include "lib/port/net_prefix.h"

/* Idempotent. The link must be up, and the route is removed with it. */
int fallback_route_add(const struct net_prefix *to, const char *link, struct err *err) MUST_CHECK;

#endif
