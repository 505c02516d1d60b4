/*
 * The compiled schemas of CRD versions. A schema is compiled from the stored CRD when an object of
 * its version is read or written. The least recently used ones are dropped above a size limit, and
 * each one after it has been idle for a while.
 */
#ifndef API_CRD_SCHEMA_CACHE_H
#define API_CRD_SCHEMA_CACHE_H

#include "controlplane/api/crd/crd.h"

enum {
    SCHEMA_CACHE_BYTES = 32 * 1024 * 1024, /* only the CRD that was used last can exceed it */
    SCHEMA_CACHE_IDLE_TICKS = 120,
};

struct schema_cache {
    struct list entries; /* the most recently used first */
    size_t size_bytes, max_bytes;
    uint64_t ticks;
};

void schema_cache_init(struct schema_cache *cache);
void schema_cache_done(struct schema_cache *cache);
void schema_cache_tick(struct schema_cache *cache); /* each second */

/* Borrowed until the next tick, or the next call for another CRD. NULL: the version has no schema,
 * or memory ran out, which sets `failed` of the caller's arena. */
const struct crd_node *schema_cache_get(const struct crd_version *v, struct arena *a);
void schema_cache_remove(struct crd_version *v);

/* A compiled schema remembers the last few large texts that it has pruned and defaulted, so that
 * the response, watches and the next write need not look into them. */
void schema_cache_note_conforming(const struct crd_version *v, struct str stored);
bool schema_cache_conforms(const struct crd_version *v, struct str stored);

#endif
