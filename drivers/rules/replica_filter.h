/* Lets only the peer's address reach the port of a replicated volume's copy (lib/port/replica.h).
 * DRBD would authenticate others too, but in the kernel, and gives up listening when one fails. */
#ifndef DRIVERS_RULES_REPLICA_FILTER_H
#define DRIVERS_RULES_REPLICA_FILTER_H

#include "lib/port/net.h"

/* `own` has the port. Replaces its earlier peer. Both addresses must be of one family. */
int replica_filter_allow(const struct net_addr *own, const struct net_addr *peer,
                         struct err *err) MUST_CHECK;
/* 0 also if the port has no rule. */
int replica_filter_remove(uint16_t port, struct err *err) MUST_CHECK;

#endif
