/*
 * What the tunnels should know of other nodes, for comparison with the kernel. It does not name the
 * program that changes a VXLAN forwarding entry, and does not announce WireGuard's changes at all.
 */
#ifndef DRIVERS_NETIF_TUNNEL_PEERS_H
#define DRIVERS_NETIF_TUNNEL_PEERS_H

#include "lib/base/map.h"
#include "lib/port/runtime.h"

struct tunnel_peers { /* zeroed at first */
    struct map by_pods;
    size_t wireguard_count;
};

/* Follows netif_routes_apply. -E_NOMEM: some are not compared until the next whole round. */
int tunnel_peers_update(struct tunnel_peers *p, const struct runtime_routes *routes) MUST_CHECK;
void tunnel_peers_clear(struct tunnel_peers *p);
/* Whether a forwarding entry sends the frames for a peer's MAC address somewhere else. */
bool tunnel_peers_misdirected(const struct tunnel_peers *p, const uint8_t mac[6],
                              const struct net_addr *to);
/* A checksum of the WireGuard peers that the kernel lacks, or has without their pods; 0: none.
 * -E_NOT_FOUND: there is no such link. */
int tunnel_peers_missing(const struct tunnel_peers *p, uint64_t *ret_sum) MUST_CHECK;

#endif
