/*
 * NetworkPolicy enforcement in nftables. See lib/port/policy.h. Without policies there is no table
 * and no per-packet cost. Established connections survive a change.
 */
#ifndef DRIVERS_RULES_POLICY_H
#define DRIVERS_RULES_POLICY_H

#include "drivers/rules/bisect.h"
#include "lib/base/err.h"
#include "lib/port/policy.h"

/* As runtime_ops.policy_apply. If the kernel takes no table of the usual kind, this fails, and the
 * selected pods are cut off by one that needs no connection tracking. rejected: NULL makes a
 * rejected policy a failure, after which the former ones hold. */
int policy_apply(const struct policy_table *t, const struct rejections *rejected,
                 struct err *err) MUST_CHECK;

#endif
