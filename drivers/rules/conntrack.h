/*
 * UDP and SCTP flows remember where they were sent for as long as packets come. Forgotten, so that
 * the next packet is dispatched anew: those to a port that was nobody's when they began, and of UDP
 * those whose backend is no longer one of the service's or whose service is gone.
 *
 * A change that takes no backend away asks the kernel nothing. Otherwise it is asked once for each
 * family and protocol, for the flows to the changed port if that is only one.
 */
#ifndef DRIVERS_RULES_CONNTRACK_H
#define DRIVERS_RULES_CONNTRACK_H

#include "drivers/rules/match.h"

int conntrack_flush_stale(const struct family *f, const struct rules_table *t,
                          struct err *err) MUST_CHECK;
/* All flows from and to these addresses, of any protocol. It reads the whole table. */
int conntrack_flush_pods(const struct net_addr *addrs, size_t count, struct err *err) MUST_CHECK;

#endif
