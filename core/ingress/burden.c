/*
 * A bound on what clients make the role hold. Back-pressure bounds one request, but an HTTP/2
 * connection has many, and a client need read none of its answers. Each connection has an
 * allowance; what they hold beyond it shares one budget, and when that is spent the heaviest are
 * closed.
 */
#include "base/log.h"
#include "ingress/ingress_int.h"

enum {
    ALLOWANCE_BYTES = 256 * 1024,
    BUDGET_BYTES = 128 * 1024 * 1024,
    WEIGH_AFTER_BYTES = 16 * 1024 * 1024,
};

void burden_add(struct ingress *g, size_t bytes)
{
    g->unweighed_bytes += bytes;
    if (g->unweighed_bytes > WEIGH_AFTER_BYTES)
        loop_defer(g->loop, &g->weigh);
}

static size_t holds(void *exchange)
{
    const struct exchange *x = exchange;
    return x->arena.used_bytes + x->kept.cap + (x->sent ? x->upstream->unsent(x) : 0);
}

static size_t weigh(struct ingress *g, struct http_weighing *w)
{
    size_t sum = 0;
    for (struct list *at = g->listeners.next; at != &g->listeners; at = at->next)
        for (int i = 0; i < 2; i++)
            sum += http_server_weigh(LIST_OF(at, struct listener, link)->layers[i].server, w);
    return sum;
}

void burden_weigh(void *ingress)
{
    struct ingress *g = ingress;
    struct http_weighing w = {.holds = holds, .allowance_bytes = ALLOWANCE_BYTES};
    const size_t sum = weigh(g, &w);
    g->unweighed_bytes = 0;
    if (sum <= BUDGET_BYTES)
        return;
    log_warn("%zu MB wait for slow clients and backends: closing the heaviest connections",
             sum >> 20);
    w.close_bytes = sum - BUDGET_BYTES;
    for (w.close_from_bytes = sum; w.close_bytes && w.close_from_bytes; w.close_from_bytes /= 2)
        weigh(g, &w);
}
