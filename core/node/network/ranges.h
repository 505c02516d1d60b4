/* Ranges of addresses that do not overlap. Each call costs the length of a prefix, however many
 * there are. All zero is the empty set. */
#ifndef NODE_NETWORK_RANGES_H
#define NODE_NETWORK_RANGES_H

#include "base/map.h"
#include "port/net_prefix.h"

struct ranges {
    unsigned shortest; /* no range has fewer bits */
    struct map blocks;
};

bool ranges_touch(const struct ranges *r, const struct net_prefix *range);
/* It must touch none. After -E_NOMEM only ranges_clear will do. */
int ranges_add(struct ranges *r, const struct net_prefix *range) MUST_CHECK;
void ranges_remove(struct ranges *r, const struct net_prefix *range); /* exactly as it was added */
void ranges_clear(struct ranges *r);

#endif
