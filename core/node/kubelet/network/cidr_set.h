/* A set of non-overlapping CIDRs. Each call costs O(prefix length). All zero is the empty set. */
#ifndef NODE_NETWORK_CIDR_SET_H
#define NODE_NETWORK_CIDR_SET_H

#include "lib/base/map.h"
#include "lib/port/net_prefix.h"

struct cidr_set {
    unsigned shortest; /* no range has fewer bits */
    struct map blocks;
};

bool cidr_set_overlaps(const struct cidr_set *r, const struct net_prefix *range);
/* It must touch none. After -E_NOMEM only cidr_set_clear will do. */
int cidr_set_add(struct cidr_set *r, const struct net_prefix *range) MUST_CHECK;
void cidr_set_remove(struct cidr_set *r,
                     const struct net_prefix *range); /* exactly as it was added */
void cidr_set_clear(struct cidr_set *r);

#endif
