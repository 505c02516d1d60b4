/*
 * Copies on disk of what a node knows from the API, for a start without it (pods.offline_restart).
 *
 * A tracked cache has one file for each object. If it has not synced OFFLINE_AFTER_MS after
 * offline_new, it is filled from those files and counts as synced (cache_is_restored). It goes on
 * listing, and the first real list replaces the content, as after any lost watch. A cache is not
 * restored while the API server rejects the node, nor from a copy that is incomplete.
 *
 * Other data, such as a pod's Secrets, is stored under an owner and a key.
 *
 * Every function accepts NULL for `o`, which means that the option is off.
 */
#ifndef CLIENT_OFFLINE_H
#define CLIENT_OFFLINE_H

#include "kube/client/cache.h"
#include "lib/base/map.h"
#include "lib/port/secret_dir.h"

enum { OFFLINE_AFTER_MS = 15 * 1000 };

struct offline;

struct offline_options {
    struct loop *loop;
    struct secret_dir dir; /* taken over, also on failure */
    /* Optional; the text has been logged. */
    void (*warn)(void *ctx, const char *reason, const char *message);
    void *ctx;
};

int offline_new(const struct offline_options *options, struct offline **ret_offline) MUST_CHECK;
void offline_free(struct offline *o); /* after the caches that it tracks */

/* Until the cache is freed. */
int offline_track(struct offline *o, struct cache *cache) MUST_CHECK;

/* A failure is reported, and leaves no older content. */
void offline_put(struct offline *o, const char *owner, const char *key, struct str content);
/* Appends the content; false if there is none. */
bool offline_get(struct offline *o, const char *owner, const char *key, struct buf *content);
/* Erases the data of all owners that are not keys of the map. */
void offline_prune(struct offline *o, const struct map *owners);

#endif
