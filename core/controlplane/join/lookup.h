/* Resolves a configured list of servers, one after the other. Failures are logged and skipped. */
#ifndef JOIN_LOOKUP_H
#define JOIN_LOOKUP_H

#include "controlplane/join/find.h"

struct lookup;

struct lookup_options {
    struct join_site site;
    const char *names; /* HOST:PORT, separated by commas; outlives the lookup */
    /* For each address, from the loop. Must not free the lookup. */
    void (*found)(void *ctx, const struct client_server *server);
    void (*done)(void *ctx); /* once, from the loop; may free the lookup */
    void *ctx;
};

int lookup_new(const struct lookup_options *o, struct lookup **ret_lookup) MUST_CHECK;
void lookup_free(struct lookup *l); /* accepts NULL */

#endif
