/*
 * Limits the memory that clients can pin in buffers. Back-pressure bounds one request, but an
 * HTTP/2 connection has many, and a client need not read its responses. Each connection has an
 * allowance; usage beyond it counts against a shared budget, and when that is exceeded the largest
 * holder loses its largest connections.
 */
#include "node/ingress/ingress_int.h"

enum {
    ALLOWANCE_BYTES = 256 * 1024,
    WEIGH_AFTER_BYTES = 16 * 1024 * 1024,
};

void buffer_limit_account(struct ingress *g, size_t bytes)
{
    g->unchecked_bytes += bytes;
    if (g->unchecked_bytes > WEIGH_AFTER_BYTES)
        loop_defer(g->loop, &g->check_buffers);
}

static size_t holds(void *exchange)
{
    const struct exchange *x = exchange;
    return x->arena.used_bytes + x->kept.cap + x->interim_bytes +
           (x->sent ? x->upstream->unsent(x) : 0);
}

static void charge(void *pools, struct conn *c, size_t bytes)
{
    conn_pools_set_unsent(pools, c, bytes > ALLOWANCE_BYTES ? bytes - ALLOWANCE_BYTES : 0);
}

/* The pool evicts a holder's first claim. */
static void put_largest_first(struct share_holder *h)
{
    struct share_claim *c, *largest = LIST_OF(h->claims.next, struct share_claim, link);
    LIST_EACH (c, &h->claims, link)
        if (c->amount > largest->amount)
            largest = c;
    list_remove(&largest->link);
    list_push_front(&h->claims, &largest->link);
}

void buffer_limit_enforce(void *ingress)
{
    struct ingress *g = ingress;
    struct client_pool *budget = &g->connections.unsent;
    const struct http_weighing w = {.holds = holds, .each = charge, .ctx = &g->connections};
    const struct listener *l;
    g->unchecked_bytes = 0;
    LIST_EACH (l, &g->listeners, link)
        for (int i = 0; i < 2; i++)
            http_server_weigh(l->layers[i].server, &w);
    while (budget->shares.used > budget->shares.capacity) { /* no holder here has a reserve */
        put_largest_first(share_largest(&budget->shares));
        client_pool_shrink(budget, budget->shares.used - 1);
    }
    client_pool_clear(budget);
}
