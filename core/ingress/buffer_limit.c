/*
 * Limits the memory that clients can pin in buffers. Back-pressure bounds one request, but an
 * HTTP/2 connection has many, and a client need not read its responses. Each connection has an
 * allowance; usage beyond it counts against a shared budget, and when that is exceeded the largest
 * connections are closed.
 */
#include "base/log.h"
#include "ingress/ingress_int.h"

enum {
    ALLOWANCE_BYTES = 256 * 1024,
    BUDGET_BYTES = 128 * 1024 * 1024,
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
    return x->arena.used_bytes + x->kept.cap + (x->sent ? x->upstream->unsent(x) : 0);
}

static size_t check_buffers(struct ingress *g, struct http_weighing *w)
{
    size_t sum = 0;
    for (struct list *at = g->listeners.next; at != &g->listeners; at = at->next)
        for (int i = 0; i < 2; i++)
            sum += http_server_weigh(LIST_OF(at, struct listener, link)->layers[i].server, w);
    return sum;
}

void buffer_limit_enforce(void *ingress)
{
    struct ingress *g = ingress;
    struct http_weighing w = {.holds = holds, .allowance_bytes = ALLOWANCE_BYTES};
    const size_t sum = check_buffers(g, &w);
    g->unchecked_bytes = 0;
    if (sum <= BUDGET_BYTES)
        return;
    log_warn("%zu MB are buffered for slow clients and backends: closing the connections that use "
             "the most",
             sum >> 20);
    w.close_bytes = sum - BUDGET_BYTES;
    for (w.close_from_bytes = sum; w.close_bytes && w.close_from_bytes; w.close_from_bytes /= 2)
        check_buffers(g, &w);
}
