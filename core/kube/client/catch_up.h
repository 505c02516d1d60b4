/*
 * Waits until a set of caches is as new as lists made now would be: each cache has seen every write
 * that was acknowledged before the wait began.
 *
 * It learns the current revision from a linearizable list of one object. A cache reaches that
 * revision by an event, a bookmark or a list. The revisions of all resources must be comparable,
 * as those of one store are.
 */
#ifndef CLIENT_CATCH_UP_H
#define CLIENT_CATCH_UP_H

#include "kube/client/cache.h"

struct catch_up;

struct catch_up_options {
    struct client *client; /* that of the caches */
    struct cache_set *caches;
    /* Makes the server send a bookmark on each watch of the client; called until all have come. */
    void (*request_bookmarks)(struct client *client);
    void (*done)(void *ctx); /* at most once, from the loop */
    void *ctx;
};

/* Begins the wait. Requests that fail are repeated. -E_NOMEM. */
int catch_up_new(const struct catch_up_options *o, struct catch_up **ret_catch_up) MUST_CHECK;
void catch_up_free(struct catch_up *c); /* at any time; accepts NULL */

#endif
