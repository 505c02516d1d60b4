/*
 * Network policies in the kernel's packet filter. See port/policy.h. Without policies there is no
 * table, and packets pay nothing. Connections that were answered before a change go on.
 */
#ifndef DRIVERS_RULES_POLICY_H
#define DRIVERS_RULES_POLICY_H

#include "base/err.h"
#include "port/policy.h"

int policy_apply(const struct policy_table *t, struct err *err) MUST_CHECK;

#endif
