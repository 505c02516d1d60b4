/*
 * Password hashes are slow on purpose, and the proxy has one thread. They get a quarter of its
 * time, which is divided among holders: each hash is a debt, and time pays off the oldest first.
 */
#ifndef INGRESS_HASH_BUDGET_H
#define INGRESS_HASH_BUDGET_H

#include "lib/net/client_pool.h"

struct hash_budget {
    struct client_pool debt_ms;
    struct list debts; /* the oldest first */
    int64_t paid_ms;   /* when time was last counted */
};

void hash_budget_init(struct hash_budget *b, struct loop *loop,
                      struct client_pool_reporter reporter);
void hash_budget_done(struct hash_budget *b);
/* False: the hash must not be computed now. */
bool hash_budget_take(struct hash_budget *b, struct str holder, uint64_t cost_ms);

#endif
