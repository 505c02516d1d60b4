/*
 * The role `bgp`: announces to the routers of keelson.yaml what `node` tells it
 * (link/route_feed.h). It has no rights and no certificate, and `node` hears nothing from it. While
 * `node` is away the routes stay, as the kernel's rules do.
 */
#ifndef BGP_SPEAKER_H
#define BGP_SPEAKER_H

#include "link/role_env.h"
#include "link/route_feed.h"

int bgp_speaker_run(struct role_env *env, struct err *err) MUST_CHECK;
/* For `node`: has the role started if keelson.yaml wants it; if not, *ret_feed is NULL. */
int bgp_speaker_demand(struct role_env *env, struct route_feed **ret_feed,
                       struct err *err) MUST_CHECK;

#endif
