/*
 * Notices when another program changes the node's nftables tables, bridge, pods' links, sysctls,
 * tunnels' peers or IPVS entries. It restores pods' links and their filter itself, and reports the
 * rest as runtime_events.network_changed, after which `node` sends that part again. Routes and
 * tunnels are watched by `node` (drivers/netif/route_watch.h).
 *
 * A timer covers only what the kernel does not announce: IPVS, WireGuard, most sysctls, and legacy
 * iptables.
 */
#ifndef DRIVERS_RUNTIME_NETWORK_WATCH_H
#define DRIVERS_RUNTIME_NETWORK_WATCH_H

#include "drivers/runtime/engine_int.h"
#include "lib/port/check_socket.h"
#include "lib/port/rules.h"

/* Before network_setup: makes e->network_watch. Notifications that are unavailable are logged. */
int network_watch_open(struct engine *e, struct err *err) MUST_CHECK;
/* After a successful one. */
int network_watch_expect(struct network_watch *w, const struct runtime_network *n,
                         struct err *err) MUST_CHECK;
/* After each table of Services (t) or policies (NULL). This and the rest accept w NULL. */
void network_watch_applied(struct network_watch *w, const struct rules_table *t);
void network_watch_routed(struct network_watch *w, const struct runtime_routes *routes);
/* Only the chains are set, as of the last change of the rules. */
struct check_hints network_watch_hints(const struct network_watch *w, bool six);
void network_watch_free(struct network_watch *w);

#endif
