/*
 * ClientIP session affinity: an nftables map from client to backend, which the load-balancing
 * chains (lb_chains.h) fill. Each new connection refreshes the client's timeout.
 */
#ifndef DRIVERS_RULES_AFFINITY_H
#define DRIVERS_RULES_AFFINITY_H

#include "drivers/rules/match.h"

#define AFFINITY_MAP "clients"

/* The map for a table that is replaced, with what the kernel knows now. */
int affinity_put(struct nft *n, const struct family *f, const struct rules_table *t,
                 struct err *err) MUST_CHECK;

#endif
