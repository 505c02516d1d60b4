/*
 * Services with ClientIP affinity: the kernel writes down which backend it gave to whom (picks.h),
 * and a client's time begins anew with each connection.
 */
#ifndef DRIVERS_RULES_CLIENTS_H
#define DRIVERS_RULES_CLIENTS_H

#include "drivers/rules/match.h"

#define CLIENTS_MAP "clients"

/* The map for a table that is replaced, with what the kernel knows now. */
int clients_put(struct nft *n, const struct family *f, struct err *err) MUST_CHECK;

#endif
