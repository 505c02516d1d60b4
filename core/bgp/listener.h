/* Takes the routers' connections at bgp.port, in the families that routers have, and nobody else's.
 * While another program has the port, the log says so and it is asked for again. */
#ifndef BGP_LISTENER_H
#define BGP_LISTENER_H

#include "bgp/session.h"

struct bgp_listener;

/* The sessions outlive it. */
int bgp_listener_new(struct role_env *env, struct bgp_session *const *sessions, size_t count,
                     struct bgp_listener **ret_listener) MUST_CHECK;
void bgp_listener_free(struct bgp_listener *l); /* accepts NULL */

#endif
