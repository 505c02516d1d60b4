/*
 * Where a control plane node that has moved may be: at the addresses that configured names have
 * now, and wherever one responds on the LAN. Both are asked again and again, until the search is
 * freed. No candidate is trusted: the caller connects, and the certificate decides.
 */
#ifndef JOIN_CANDIDATES_H
#define JOIN_CANDIDATES_H

#include "lib/ipc/role_env.h"
#include "lib/net/mdns.h"

struct candidates;

struct candidates_options {
    struct role_env *env;
    const char *names; /* HOST:PORT, separated by commas; outlives the search */
    bool lan;
    /* From the loop; must not free the search. service: NULL for a name; else `at` has the port of
     * its API. */
    void (*found)(void *ctx, const struct net_addr *at, const struct mdns_service *service);
    void *ctx;
};

int candidates_new(const struct candidates_options *o,
                   struct candidates **ret_candidates) MUST_CHECK;
void candidates_free(struct candidates *c); /* accepts NULL */

#endif
