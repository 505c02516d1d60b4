/*
 * The NetworkPolicies of one node's pods as the kernel gets them: addresses and numbers, in one
 * list.
 *
 *   table  = policy*
 *   policy = (INGRESS | EGRESS) POD* rule*
 *   rule   = RULE PEERS* (PORTS | TARGET)*
 *
 * A pod that is named in a policy is isolated in that direction: a new connection passes only if,
 * in a rule of one of its policies, the other end is among the PEERS and one of PORTS or TARGET
 * fits.
 */
#ifndef PORT_POLICY_H
#define PORT_POLICY_H

#include "port/rules.h"

enum policy_kind {
    POLICY_INGRESS,
    POLICY_EGRESS,
    POLICY_POD, /* the address `first` */
    POLICY_RULE,
    POLICY_PEERS,  /* the addresses from `first` to `last`; those of one rule do not overlap */
    POLICY_PORTS,  /* destination ports from first.port to last.port; protocol 0: all packets */
    POLICY_TARGET, /* the destination `first` with its port */
    POLICY_KINDS,
};

struct policy_entry {
    enum policy_kind kind;
    enum rules_protocol protocol;
    struct net_addr first, last;
};

struct policy_table {
    const struct policy_entry *at;
    size_t count;
};

#endif
