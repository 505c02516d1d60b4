/*
 * The service rules in the kernel's packet filter (nftables), by netlink. See port/rules.h.
 * A table, or a change of it, is one transaction: packets see the old rules or the new ones.
 */
#ifndef DRIVERS_RULES_RULES_H
#define DRIVERS_RULES_RULES_H

#include "lib/base/err.h"
#include "drivers/rules/bisect.h"
#include "lib/port/rules.h"

/* As runtime_ops.rules_apply. A failure in one address family does not hold up the other. rejected: NULL makes a
 * rejected service a failure. */
int rules_apply(const struct rules_table *t, const struct rejections *rejected, struct err *err) MUST_CHECK;
/* A table without services for the family of `pods`, so that pods are masqueraded at once. One that is there stays: its
 * services go on working while the roles start again. */
int rules_begin(const struct net_prefix *pods, const struct net_prefix *cluster, struct err *err) MUST_CHECK;

#endif
