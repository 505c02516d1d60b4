/*
 * Routes that let `tunnel: auto` probe the path that pods do not take
 * (node/kubelet/network/fallback.h). In standby, a host route leads to the peer's tunnel address
 * through VXLAN. While pods use the tunnel, packets between the two gateway addresses are pinned to
 * the direct route. Both nodes do the same, so responses return the way they came, and pass reverse
 * path filters.
 *
 * Pods need neither route, so a failure to add one is only logged.
 */
#ifndef DRIVERS_NETIF_FALLBACK_ROUTES_H
#define DRIVERS_NETIF_FALLBACK_ROUTES_H

#include "drivers/netif/tunnel.h"

struct net_prefix fallback_routes_standby_prefix(const struct tunnel_end *peer);
/* Adds the host route, or removes it. */
int fallback_routes_standby(struct tunnels *t, const struct runtime_route *r,
                            struct err *err) MUST_CHECK;
void fallback_routes_pin(const struct tunnels *t, const struct tunnel_end *peer, int family,
                         int link);
/* Removes the pinned routes that none of these needs, and their routing rule with the last. */
int fallback_routes_sweep(int fd, const struct runtime_route *routes, size_t count,
                          struct err *err) MUST_CHECK;

#endif
