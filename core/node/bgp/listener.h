/* Accepts BGP connections on bgp.port, from configured peers only and only in their address
 * families. While another program holds the port, that is logged and the bind is retried. */
#ifndef BGP_LISTENER_H
#define BGP_LISTENER_H

#include "node/bgp/session.h"

struct bgp_listener;

/* The sessions outlive it. */
int bgp_listener_new(struct role_env *env, struct bgp_session *const *sessions, size_t count,
                     struct bgp_listener **ret_listener) MUST_CHECK;
void bgp_listener_free(struct bgp_listener *l); /* accepts NULL */

#endif
