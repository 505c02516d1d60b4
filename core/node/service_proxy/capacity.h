/*
 * Shares the entries of the rules table (table.h) among namespaces, by the rule of
 * lib/base/share.h. A Service needs its ports times its addresses times its endpoints, so a small
 * one can exceed the table. It is then left out, and the others are still updated.
 */
#ifndef PROXY_CAPACITY_H
#define PROXY_CAPACITY_H

#include "lib/net/client_pool.h"

struct capacity {
    struct client_pool pool;
    struct map by_service; /* "namespace/name" */
    struct list refused;
    struct loop_timer report;
};

typedef void capacity_fn(void *ctx, const char *service);

/* The reporter is told for as long as a Service is left out. */
void capacity_init(struct capacity *c, struct loop *loop, struct client_pool_reporter reporter);
void capacity_done(struct capacity *c);
/* Sets what a Service needs; 0: it is gone. To make room, the largest Services of a larger
 * namespace lose their entries, and `evicted` is called for each. -E_TOO_MANY: it holds none now.
 * -E_NOMEM. */
int capacity_set(struct capacity *c, const char *service, size_t entries, capacity_fn *evicted,
                 void *ctx) MUST_CHECK;
/* Visits the refused and evicted Services that would fit now. */
void capacity_each_fitting(const struct capacity *c, capacity_fn *fn, void *ctx);

#endif
