/*
 * The BGP session with one peer. Either side may connect, so there are up to two connections until
 * collision detection picks one (RFC 4271, 6.8). The states of each:
 *
 *   IDLE ---TCP---> OPEN_SENT --OPEN--> OPEN_CONFIRM --KEEPALIVE--> ESTABLISHED
 *     ^------------ an error, NOTIFICATION, silence for the hold time ---'
 */
#ifndef BGP_SESSION_H
#define BGP_SESSION_H

#include "lib/base/map.h"
#include "lib/ipc/role_env.h"
#include "lib/port/sockets.h"
#include "node/bgp/rib.h"

struct bgp_session;

struct bgp_route {
    struct net_prefix to;
    bool of_pods;
    bool stale; /* the speaker's */
};

/* peer: an element of bgp.peers in keelson.yaml, checked. routes: all struct bgp_route. Both are
 * kept. */
int bgp_session_new(struct role_env *env, const struct json *peer, const struct map *routes,
                    struct bgp_session **ret_session) MUST_CHECK;
struct bgp_session_options {
    struct bgp_rib_peer *import; /* gets the peer's routes; NULL: they are ignored */
    /* The peer has had a session with the node's present forwarding state. */
    bool preserved;
    void (*established)(void *ctx, const struct bgp_session *s); /* may be NULL */
    void *ctx;
};
/* In the turn of bgp_session_new. */
void bgp_session_configure(struct bgp_session *s, const struct bgp_session_options *o);
/* Takes back what other nodes can serve. A router that knows graceful restart keeps the way to this
 * node's pods for a while. */
void bgp_session_free(struct bgp_session *s);
/* The router's address and port, and what its segments must show. */
struct net_addr bgp_session_router(const struct bgp_session *s, struct socket_guard *ret_guard);
/* The router has connected. Takes fd over. */
void bgp_session_accept(struct bgp_session *s, int fd);
/* A route has come, or goes. */
void bgp_session_tell(struct bgp_session *s, const struct bgp_route *route, bool there);

#endif
