/*
 * ARP and NDP responders for LoadBalancer IPs, one per interface (lib/net/announcer.h). An
 * interface has a socket only while it has such an IP.
 */
#ifndef PROXY_L2_ANNOUNCER_H
#define PROXY_L2_ANNOUNCER_H

#include "lib/base/map.h"
#include "node/service_proxy/proxy.h"

struct l2_announcer;

/* segments: by name and family, the caller's. o is kept. -E_NOT_FOUND: no link has the address in
 * its network. -E_NOMEM. *ret_group_fd is for the withdrawal. */
int l2_announcer_offer(struct map *l2_announcers, const struct proxy_options *o,
                       const struct net_addr *addr, struct l2_announcer **ret_l2_announcer,
                       int *ret_group_fd) MUST_CHECK;
void l2_announcer_withdraw(struct l2_announcer *s, const struct net_addr *addr, int group_fd);
void l2_announcer_free(
    void *l2_announcer); /* for map_done; the runtime must not call back after this */

#endif
