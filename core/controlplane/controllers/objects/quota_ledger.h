/*
 * Incremental usage accounting for one ResourceQuota: running sums for resources that depend on
 * object contents, and index sizes for object counts. Whether a terminating pod is past its grace
 * period is evaluated at the time its sum was started.
 *
 * A cache may lag behind the quota. An object and its charge share one revision, so a cache that
 * has reached the last charge of its resource contains everything that was charged.
 */
#ifndef CTL_OBJECTS_QUOTA_LEDGER_H
#define CTL_OBJECTS_QUOTA_LEDGER_H

#include "kube/client/cache.h"
#include "kube/quota/quota.h"
#include "lib/base/map.h"

enum { QUOTA_RESYNC_S = 5 * 60 };

/* What the usage of a ResourceClaim depends on. */
struct quota_caches {
    struct cache *device_classes; /* when an extendedResourceName changes, ledgers are void */
    struct cache *pods;
};

struct quota_ledger {
    struct arena arena;
    const struct json
        *spec; /* of the quota; with another one, or other bounds, the ledger is void */
    const char *namespace;
    const struct quota_caches *caches;
    int64_t revision;   /* of the quota when it was made */
    struct map charged; /* name -> the later revision at which its use grew last, as the pointer */
    struct map sums;    /* by plural */
    bool counted; /* since the bounds stand: status.used lacks nothing that came before them */
};

/* NULL: out of memory. */
struct quota_ledger *quota_ledger_new(const struct object *quota,
                                      const struct quota_caches *caches);
void quota_ledger_free(void *ledger); /* accepts NULL */
/* Must be told of each later change of the quota's status.used, and of objects that
 * quota_needs_object. */
void quota_ledger_charge(struct quota_ledger *l, const struct amounts *was,
                         const struct amounts *is, int64_t revision);
void quota_ledger_change(struct quota_ledger *l, const char *plural, const struct object *old,
                         const struct object *new);

/* Adds what the resource of an item (without object) uses, by its cache with the index "namespace".
 * stated: status.used. False: the cache may be behind, and nothing was added. */
bool quota_ledger_add(struct quota_ledger *l, const struct quota_item *resource,
                      const struct cache *cache, const struct amounts *stated, struct amounts *to);
/* quota_usage, quota_add_class_resources and quota_subtract_pod. */
void quota_cached_usage(const struct quota_item *item, const struct quota_caches *caches,
                        struct amounts *ret);
/* Adds so many objects of a resource of which only the number counts. */
void quota_add_number(const struct json *spec, const struct quota_item *resource, size_t count,
                      struct amounts *to);

#endif
