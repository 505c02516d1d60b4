/*
 * A node's NetworkPolicies, compiled to one flat list of addresses and ports for the kernel's
 * rules.
 *
 *   table  = policy* (MEMBER | FRESH)*
 *   policy = (INGRESS | EGRESS) POD* rule*
 *   rule   = RULE (GROUP | PROXY | PEERS)* (PORTS | TARGET | GROUP_PORTS)*
 *
 * A pod that is named in a policy is isolated in that direction: a new connection passes only if,
 * in a rule of one of its policies, the other end is in a GROUP or among the PEERS, and one of the
 * entries for ports fits.
 */
#ifndef PORT_POLICY_H
#define PORT_POLICY_H

#include "lib/port/rules.h"

enum policy_kind {
    POLICY_INGRESS, /* `number` names the policy, and no other of its direction */
    POLICY_EGRESS,
    POLICY_POD, /* the address `first` */
    POLICY_RULE,
    POLICY_GROUP, /* the members of the group `number` */
    /* The ingress proxy. As a client, that of the nodes whose addresses are in the group `number`;
     * as a server, this node's. */
    POLICY_PROXY,
    POLICY_PEERS,  /* the addresses from `first` to `last`; those of one rule do not overlap */
    POLICY_PORTS,  /* destination ports from first.port to last.port; protocol 0: all packets */
    POLICY_TARGET, /* the destination `first` with its port */
    POLICY_GROUP_PORTS, /* the members of the group `number`, with their ports, as destinations */
    POLICY_MEMBER,      /* `first`, with or without a port, is in the group `number` (32 bits) */
    POLICY_FRESH,       /* `first` is a new pod's: connections of who had it before are forgotten */
    POLICY_KINDS,
};

struct policy_entry {
    enum policy_kind kind;
    enum rules_protocol protocol;
    uint64_t number;
    struct net_addr first, last;
};

struct policy_table {
    const struct policy_entry *at;
    size_t count;
    /* A change. The members of `former` go and those of `at` come. Either both have all policies,
     * as they were and as they are to be, or both have none. Only a whole table will do after a
     * failure, and for the first or last POD of an address family. */
    bool partial;
    const struct policy_entry *former;
    size_t former_count;
};

bool policy_entries_equal(const struct policy_entry *a, const struct policy_entry *b, size_t count);
/* Is a pod of this family among them? */
bool policy_entries_isolate(const struct policy_entry *at, size_t count, uint8_t family);

#endif
