/* Index of available PersistentVolumes by class, location, access modes and size. Finds the best
 * match for a PersistentVolumeClaim (storage_better) without scanning the others. */
#ifndef CLIENT_FREE_VOLUMES_H
#define CLIENT_FREE_VOLUMES_H

#include "kube/client/cache.h"

struct free_volumes_search {
    const struct cache *volumes;
    struct arena *arena;
    const struct json *claim;
    const char *node; /* that must reach it; NULL: none */
    const struct json *node_labels;
    bool (*taken)(void *ctx, const char *volume); /* may be NULL */
    void *ctx;
};

/* Also adds the index "storage" (storage_index_volume). */
int free_volumes_index(struct cache *volumes) MUST_CHECK;
/* Decoded in the arena. NULL: there is none, or the arena has failed. */
struct json *free_volumes_find(const struct free_volumes_search *s);
/* The same for a volume whose claimRef names the claim (storage_fits_reserved). */
struct json *free_volumes_reserved(const struct cache *volumes, struct arena *a,
                                   const struct json *claim);

#endif
