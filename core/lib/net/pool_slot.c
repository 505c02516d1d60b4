/* See pool_slot.h. */
#include "lib/net/pool_slot.h"

void pool_slot_init(struct pool_slot *slot, void (*revoked)(void *ctx), void *ctx)
{
    *slot = (struct pool_slot){0};
    loop_task_init(&slot->revoked, revoked, ctx);
}

int pool_slot_take(struct client_pool *pool, const char *holder, struct pool_slot *slot)
{
    slot->loop = pool->loop;
    return client_pool_take(pool, holder, 1, &slot->claim);
}

int pool_slot_replace(struct client_pool *pool, struct pool_slot *former, const char *holder,
                      struct pool_slot *slot)
{
    const int rc =
        former ? share_charge(&pool->shares, str_of(holder), 1, &slot->claim) : -E_TOO_MANY;
    if (rc < 0)
        return rc;
    share_release(&former->claim);
    pool_slot_evict(&former->claim);
    return 0;
}

void pool_slot_release(struct pool_slot *slot)
{
    share_release(&slot->claim);
    if (slot->loop)
        loop_task_cancel(&slot->revoked);
}

void pool_slot_touch(struct pool_slot *slot)
{
    if (!slot->claim.holder)
        return;
    list_remove(&slot->claim.link);
    list_push_back(&slot->claim.holder->claims, &slot->claim.link);
}

struct pool_slot *pool_slot_oldest(const struct client_pool *pool, const char *holder)
{
    const struct share_holder *h = map_get(&pool->shares.holders, str_of(holder));
    return h ? LIST_OF(h->claims.next, struct pool_slot, claim.link) : NULL;
}

void pool_slot_evict(struct share_claim *claim)
{
    struct pool_slot *slot = LIST_OF(claim, struct pool_slot, claim);
    loop_defer(slot->loop, &slot->revoked);
}
