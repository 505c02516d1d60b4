/*
 * nftables rules for the overlay tunnels between nodes, in tables of their own:
 *
 * - What comes out of a tunnel goes to this node's pods and nowhere else.
 * - Pods send no packets of IPIP, GRE or the UDP tunnel, into which they could put any sender.
 * - A node that has to encrypt exchanges nothing with others' pods but by WireGuard.
 * - What services masquerade on the way to others' pods gets the same address by SNAT: the kernel
 *   ends a masqueraded connection whose route moves to another link.
 * - IPIP's packets that carry IPv6 each take the route to their own peer.
 * - VXLAN's own packets are not tracked: each connection inside would cost two more entries.
 */
#ifndef DRIVERS_RULES_TUNNEL_FILTER_H
#define DRIVERS_RULES_TUNNEL_FILTER_H

#include "kernel-glue/netlink/nft.h"
#include "lib/port/runtime.h"

/* With routes->refilter, or where a table is needed and missing. */
int tunnel_filter_apply(const struct runtime_routes *routes, struct err *err) MUST_CHECK;
/* Part of the open rule: a packet of our VXLAN. */
void tunnel_filter_match_vxlan(struct nft *n);

#endif
