/*
 * Who has which address and port, and what of that the kernel has been given. Several owners may
 * claim the same one; the kernel gets the rule whose cluster address it is, else that of the lowest
 * rank, and of one owner's the first. Each call costs what it changes, however many claims there
 * are.
 */
#ifndef PROXY_CLAIMS_H
#define PROXY_CLAIMS_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/list.h"
#include "base/map.h"
#include "port/rules.h"

struct claims {
    struct map owners, targets;
    struct list changed; /* of targets */
    struct buf taken;    /* struct target *: those of the last table's services */
};

void claims_init(struct claims *c);
void claims_done(struct claims *c);
/* The order, for qsort, that the backends of a rule must be in. None may be there twice. */
int claims_compare_backends(const void *a, const void *b);
/* All rules of one owner, copied; none: it is gone. After -E_NOMEM it has only some of them. */
int claims_set(struct claims *c, struct str owner, const char *rank,
               const struct rules_service *rules, size_t count) MUST_CHECK;
/* Fills in the services of t: all, or with t->partial what differs from the last time. They live in
 * the arena, and until the next call. After -E_NOMEM the next table must be a whole one. */
int claims_take(struct claims *c, struct arena *a, struct rules_table *t) MUST_CHECK;
/* The service at this index of the last table, and the owner who has its address and port now.
 * NULL: there is none. Both are valid until the next change. */
const struct rules_service *claims_taken(const struct claims *c, size_t index,
                                         const char **ret_owner);

#endif
