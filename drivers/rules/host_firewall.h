/*
 * Finds out whether the host's firewall blocks pod traffic. A packet must pass every table of the
 * forward hook, so no rule of ours can overrule it; and its rules are the owner's to change.
 */
#ifndef DRIVERS_RULES_HOST_FIREWALL_H
#define DRIVERS_RULES_HOST_FIREWALL_H

#include "lib/base/err.h"
#include "lib/port/check_socket.h"
#include "lib/port/net_prefix.h"

/* pods: this node's CIDR. -E_FORBIDDEN: it does; err names the chain and the remedy. */
int host_firewall_check(const struct net_prefix *pods, const struct net_prefix *cluster,
                        struct err *err) MUST_CHECK;
/* Sets hints->chains. */
int host_firewall_find_chains(const struct net_prefix *pods, struct check_hints *hints,
                              struct err *err) MUST_CHECK;
/* Whether legacy iptables is in use, which sends no notifications. */
bool host_firewall_is_legacy(void);

#endif
