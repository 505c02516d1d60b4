/*
 * Deletes stale conntrack entries. UDP and SCTP flows keep their NAT for as long as packets come,
 * so these are deleted: flows to a port that had no Service when they began, and UDP flows whose
 * backend or Service is gone.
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
