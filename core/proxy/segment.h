/* The links of this node on which it offers to answer for balancers' addresses (wire/announcer.h).
 * A link has a socket only while it has an address. */
#ifndef PROXY_SEGMENT_H
#define PROXY_SEGMENT_H

#include "base/map.h"
#include "proxy/proxy.h"

struct segment;

/* segments: by name and family, the caller's. o is kept. -E_NOT_FOUND: no link has the address in
 * its network. -E_NOMEM. *ret_group_fd is for the withdrawal. */
int segment_offer(struct map *segments, const struct proxy_options *o, const struct net_addr *addr,
                  struct segment **ret_segment, int *ret_group_fd) MUST_CHECK;
void segment_withdraw(struct segment *s, const struct net_addr *addr, int group_fd);
void segment_free(void *segment); /* for map_done; the runtime must not call back after this */

#endif
