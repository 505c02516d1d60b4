/*
 * A claim on one unit of a pool (client_pool.h) whose owner learns of an eviction from the loop. So
 * a slot can be taken inside any handler.
 */
#ifndef WIRE_POOL_SLOT_H
#define WIRE_POOL_SLOT_H

#include "lib/net/client_pool.h"

struct pool_slot {
    struct share_claim claim;
    struct loop *loop;
    struct loop_task revoked;
};

/* `revoked` runs after the slot has gone to another, and must end its use. */
void pool_slot_init(struct pool_slot *slot, void (*revoked)(void *ctx), void *ctx);
/* -E_TOO_MANY, -E_NOMEM. */
int pool_slot_take(struct client_pool *pool, const char *holder, struct pool_slot *slot) MUST_CHECK;
/* After a refusal: revokes `former` in favor of `slot`. -E_TOO_MANY if that is NULL; -E_NOMEM. */
int pool_slot_replace(struct client_pool *pool, struct pool_slot *former, const char *holder,
                      struct pool_slot *slot) MUST_CHECK;
/* These two accept an all-zero one. */
void pool_slot_release(struct pool_slot *slot);
void pool_slot_touch(struct pool_slot *slot); /* makes it the newest of its holder */

struct pool_slot *pool_slot_oldest(const struct client_pool *pool,
                                   const char *holder); /* or NULL */
void pool_slot_evict(struct share_claim *claim);        /* for the pool's type */

#endif
