/* The per-pod and per-policy chains of the NetworkPolicy table (policy.c). */
#ifndef DRIVERS_RULES_POLICY_CHAINS_H
#define DRIVERS_RULES_POLICY_CHAINS_H

#include "drivers/rules/match.h"
#include "lib/port/policy.h"

extern const char *const policy_directions[2]; /* the names of their hooks and maps */

/* Puts the chains that differ between t->former and t->at. A lack of memory fails the batch. */
void policy_chains_put(struct nft *n, const struct family *f, const struct policy_table *t);

#endif
