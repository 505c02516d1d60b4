/*
 * What the namespaces of routes share. A connection counts against its client's address at first,
 * and against a namespace from its first request that finds room in that namespace's share. So idle
 * clients displace only each other, and a slow backend holds up only its own namespace.
 */
#include "lib/ipc/machine_report.h"
#include "node/ingress/ingress_int.h"

enum { CONNECTIONS_MAX = 16384, REQUESTS_MAX = 16384, IDLE_BACKENDS_MAX = 8192 };
enum { BUFFER_BYTES = 128 * 1024 * 1024, MIRROR_BYTES = 64 * 1024 * 1024 };
enum { ENDPOINT_BYTES = 64 * 1024 * 1024 };

static void set_type(struct client_pool *pool, struct client_pool_type *storage,
                     struct client_pool_type type)
{
    *storage = type;
    storage->evict = pool->type->evict;
    client_pool_init(pool, storage, pool->loop, pool->reporter);
}

void ingress_pools_init(struct ingress *g)
{
    static const struct client_pool_type unrouted = {"new ingress connections", "close unused ones",
                                                     CONNECTIONS_MAX, NULL};
    static const struct client_pool_type routed = {"ingress connections", "be served by more nodes",
                                                   CONNECTIONS_MAX, NULL};
    static const struct client_pool_type buffers = {"buffered ingress bytes",
                                                    "limit its slow clients", BUFFER_BYTES, NULL};
    static const struct client_pool_type requests = {"ingress requests",
                                                     "scale up its backends or limit its clients",
                                                     REQUESTS_MAX, pool_slot_evict};
    static const struct client_pool_type idle = {"idle backend connections", "close them sooner",
                                                 IDLE_BACKENDS_MAX, pool_slot_evict};
    static const struct client_pool_type mirrors = {"mirrored requests", "scale up its mirrors",
                                                    MIRROR_BYTES, NULL};
    static const struct client_pool_type endpoints = {
        "ingress endpoints", "route to fewer addresses and ports", ENDPOINT_BYTES, endpoints_evict};
    const struct client_pool_reporter reporter = pool_notes_reporter(&g->pool_notes);
    pool_notes_init(&g->pool_notes, g->loop, machine_report_pools, g->env);
    conn_pools_init(&g->connections, g->loop, reporter);
    set_type(&g->connections.anonymous, &g->connection_types[0], unrouted);
    set_type(&g->connections.authenticated, &g->connection_types[1], routed);
    set_type(&g->connections.unsent, &g->connection_types[2], buffers);
    client_pool_init(&g->requests, &requests, g->loop, reporter);
    client_pool_init(&g->idle, &idle, g->loop, reporter);
    client_pool_init(&g->mirror_bytes, &mirrors, g->loop, reporter);
    client_pool_init(&g->endpoint_bytes, &endpoints, g->loop, reporter);
    hash_budget_init(&g->hashing, g->loop, reporter);
}

void ingress_pools_done(struct ingress *g)
{
    hash_budget_done(&g->hashing);
    conn_pools_done(&g->connections);
    pool_notes_done(&g->pool_notes);
}

int ingress_pools_admit(struct ingress *g, const struct route *r, struct conn *client,
                        struct pool_slot *slot)
{
    const struct holder_name holder = holder_of_namespace(r->set->namespace);
    (void)!conn_pools_identify(&g->connections, client, holder.text);
    return pool_slot_take(&g->requests, holder.text, slot);
}
