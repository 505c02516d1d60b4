/*
 * A store whose commands an external etcd cluster (v3 API) orders and keeps: store/order.h over gRPC. The
 * store is a copy of the keys below a prefix there, held up to date by one watch; several control planes on
 * one etcd see each other's writes, and one of them leads while it holds a lease there.
 *
 * Keys are PREFIX followed by the store's own: "/keelson/pods/default/a" is "/pods/default/a" here. The
 * store's keys begin with '/' or '!'; "/keelson/!leader" says who leads.
 *
 * Endpoints are tried in order, each with all the addresses that its name has at that time, again after up
 * to 2 s. An endpoint is left when a request or the watch makes no progress for 6 s. Meanwhile reads of what is there go on, commands
 * and linearizable reads wait for some seconds. A command whose answer was lost with its connection is
 * looked for in the state that the next connection brings: done, or -E_TIMEOUT (perhaps done).
 *
 * An etcd that was set back to an older state (restored from a snapshot) is noticed at the next connection:
 * it lacks what was seen before. That is fatal, and the store is opened anew.
 */
#ifndef ETCD_STORE_MIRROR_H
#define ETCD_STORE_MIRROR_H

#include "lib/port/net.h"
#include "lib/port/tls.h"
#include "controlplane/store/order.h"
#include "lib/net/resolve.h"

enum { MIRROR_ENDPOINTS = 8, MIRROR_HOST = 256, MIRROR_PREFIX = 128, MIRROR_LEASE_S = 6 };

struct mirror_endpoint {
    struct net_addr addr;   /* family 0: host is asked for, port is here all the same */
    char host[MIRROR_HOST]; /* as configured: verified against the certificate */
    bool tls;
};

struct mirror_options {
    struct loop *loop;
    struct net net;
    const struct mirror_endpoint *endpoints; /* copied */
    size_t endpoint_count;                   /* 1 to MIRROR_ENDPOINTS */
    struct tls_context *tls; /* ALPN "h2"; taken over; NULL: no endpoint wants it */
    const char *prefix;      /* begins with '/', does not end with it; copied */
    const char *name;        /* of this control plane, for people; copied */
    uint64_t id;             /* of this store, the same at each start; not 0 */
    int64_t compaction_ms;   /* between compactions of etcd's history; 0: never */
    void (*attach_free)(void *attached); /* the store's */
    struct resolve_source names; /* for endpoints that are host names */
    /* Why etcd cannot be used now; "": it can. */
    void (*trouble)(void *ctx, const char *message);
    void (*resigned)(void *ctx); /* answers mirror_resign */
    void *ctx;
    /* As store_options.on_fatal, once: the store must be opened anew. */
    void (*on_fatal)(void *ctx, const char *message);
    void *fatal_ctx;
};

struct mirror;
/* For store_options.order, which owns the mirror from then on. tls is taken over on failure too. */
int mirror_new(const struct mirror_options *o, struct store_order *ret_order) MUST_CHECK;
/* Connects. The store is empty, and without members, until the state is there. */
void mirror_start(const struct store_order *order, struct store *store);
/* Before the end: gives the lease back, so that another control plane leads at once. order_self: the order's.
 * `resigned` is called from the loop, within half a second. */
void mirror_resign(void *order_self);
/* Lets the lease expire, and gives the other control planes a few seconds to take the lead. */
void mirror_step_down(void *order_self);

#endif
