/*
 * What the cached pods of a namespace use of one ResourceQuota, as a running sum: pods are many and
 * change often. Whether a deleted pod is overdue is judged by the time at which the ledger was
 * made.
 */
#ifndef CTL_OBJECTS_QUOTA_LEDGER_H
#define CTL_OBJECTS_QUOTA_LEDGER_H

#include "client/cache.h"
#include "quota/quota.h"

struct quota_ledger {
    struct arena arena;
    const struct json *spec; /* of the quota */
    int64_t made_s;
    struct amounts used;
    bool broken; /* memory ran out: the sum is wrong */
};

/* Reads the namespace's pods, by the index "namespace". NULL: out of memory. */
struct quota_ledger *quota_ledger_new(const struct cache *pods, const char *ns,
                                      const struct json *spec, int64_t now_s);
void quota_ledger_free(void *ledger); /* accepts NULL */
/* Must be told of each later change of those pods. */
void quota_ledger_change(struct quota_ledger *l, const struct object *old,
                         const struct object *new);

#endif
