/*
 * The one rule for all that clients share, such as connections, pending queries and bytes: a holder
 * may grow while it holds at most SHARE_FACTOR times what stays free. So a lone holder gets 15/16
 * of a pool, and as the pool fills, the largest holder is refused first.
 *
 * Several large holders can still fill a pool. If what they hold does not expire, as with
 * connections, the pool's owner takes some back from the holder that share_victim names.
 *
 * docs/reference/shared-resources.md lists the pools.
 */
#ifndef BASE_SHARE_H
#define BASE_SHARE_H

#include "lib/base/list.h"
#include "lib/base/map.h"

enum {
    SHARE_FACTOR = 15,
    SHARE_REPORTED_MS = 60 * 1000, /* for how long health shows a refusal */
};

/* The rule itself, for a pool that has its own counts. `used` includes `held`. */
bool share_allows(uint64_t capacity, uint64_t used, uint64_t held, uint64_t amount);

/* Exists while it has a claim. */
struct share_holder {
    struct share_pool *pool;
    struct list claims; /* oldest first */
    uint64_t held, serial;
    char name[]; /* as health shows it, such as "namespace shop" */
};

/* A member of whatever holds a part of a pool. All-zero holds nothing. */
struct share_claim {
    struct share_holder *holder;
    struct list link;
    uint64_t amount;
};

/* Set `capacity`, and zero the rest. An empty pool holds no memory. */
struct share_pool {
    uint64_t capacity, used;
    uint64_t next_serial;
    struct map holders;
};

/* For a claim that holds nothing. -E_TOO_MANY: the rule refuses it. -E_NOMEM. */
int share_take(struct share_pool *pool, struct str holder, uint64_t amount,
               struct share_claim *claim) MUST_CHECK;
/* The same without the rule, for what exists already or comes from a reserve. -E_NOMEM. */
int share_charge(struct share_pool *pool, struct str holder, uint64_t amount,
                 struct share_claim *claim) MUST_CHECK;
/* Changes what a claim holds. -E_TOO_MANY leaves it as it was; shrinking never fails. */
int share_resize(struct share_claim *claim, uint64_t amount) MUST_CHECK;
void share_release(struct share_claim *claim); /* accepts one that holds nothing */

uint64_t share_held(const struct share_pool *pool, struct str holder);
/* These read all holders. Among equals, the oldest. */
struct share_holder *share_largest(const struct share_pool *pool); /* NULL: it is empty */
/* After a refusal: the largest holder, if it holds more than `holder` would with `amount`. */
struct share_holder *share_victim(const struct share_pool *pool, struct str holder,
                                  uint64_t amount);

#endif
