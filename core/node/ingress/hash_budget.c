/* See hash_budget.h. */
#include "node/ingress/hash_budget.h"

#include "lib/base/mem.h"

enum { DEBT_PER_MS = 4, DEBT_MAX_MS = 2000, OVERDRAWN_MAX_MS = 2 * DEBT_MAX_MS };

struct debt {
    struct list link;
    struct share_claim claim;
};

static void pay(struct hash_budget *b, uint64_t ms)
{
    struct debt *d, *next;
    LIST_EACH_SAFE (d, next, &b->debts, link) {
        if (d->claim.amount > ms) {
            (void)!share_resize(&d->claim, d->claim.amount - ms);
            return;
        }
        ms -= d->claim.amount;
        share_release(&d->claim);
        list_remove(&d->link);
        mem_free(d);
    }
}

/* One hash can cost more than the rule keeps free, and time cannot be taken back from the largest
 * holder. So those with less than half of its debt may overdraw the budget, and that holder waits
 * longer. */
static bool admits(struct hash_budget *b, struct str holder)
{
    const struct share_pool *pool = &b->debt_ms.shares;
    if (share_allows(DEBT_MAX_MS, pool->used, share_held(pool, holder), 1))
        return true;
    client_pool_report(&b->debt_ms, NULL);
    return pool->used < OVERDRAWN_MAX_MS && share_victim(pool, holder, share_held(pool, holder));
}

bool hash_budget_take(struct hash_budget *b, struct str holder, uint64_t cost_ms)
{
    const int64_t now_ms = loop_now_ms(b->debt_ms.loop);
    pay(b, (uint64_t)(now_ms - b->paid_ms));
    b->paid_ms = now_ms;
    if (!admits(b, holder))
        return false;
    if (!cost_ms)
        return true;
    struct debt *d = mem_alloc(sizeof *d);
    if (!d || share_charge(&b->debt_ms.shares, holder, DEBT_PER_MS * cost_ms, &d->claim) < 0) {
        mem_free(d);
        return false;
    }
    list_push_back(&b->debts, &d->link);
    return true;
}

void hash_budget_init(struct hash_budget *b, struct loop *loop,
                      struct client_pool_reporter reporter)
{
    static const struct client_pool_type type = {
        "ingress password checks", "limit the rate of its clients", DEBT_MAX_MS, NULL};
    *b = (struct hash_budget){0};
    client_pool_init(&b->debt_ms, &type, loop, reporter);
    list_init(&b->debts);
}

void hash_budget_done(struct hash_budget *b)
{
    pay(b, UINT64_MAX);
}
