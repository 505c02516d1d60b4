/*
 * The BGP speaker (role `bgp`): advertises the routes that `node` sends it (lib/ipc/route_feed.h)
 * to the peers of keelson.yaml. It has no privileges and no certificate, and sends back the routes
 * that it imports, which `node` checks (node_routes.h). While `node` restarts, the routes stay
 * advertised, as the kernel's rules stay in place.
 */
#ifndef BGP_SPEAKER_H
#define BGP_SPEAKER_H

#include "lib/ipc/role_env.h"
#include "lib/ipc/route_feed.h"

int bgp_speaker_run(struct role_env *env, struct err *err) MUST_CHECK;
/* For `node`: has the role started if keelson.yaml wants it; if not, *ret_feed is NULL. */
int bgp_speaker_demand(struct role_env *env, struct route_feed **ret_feed,
                       struct err *err) MUST_CHECK;

#endif
