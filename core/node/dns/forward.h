/*
 * Forwarding and caching of queries outside the cluster domain. Identical queries share one
 * upstream exchange, so a spoofer has one port and one ID to guess however many clients ask (RFC
 * 5452, 5). A response that is used in the last fifth of its TTL is prefetched.
 */
#ifndef DNS_FORWARD_H
#define DNS_FORWARD_H

#include "lib/codec/json.h"
#include "node/dns/upstream.h"

struct forward;

struct forward_options {
    struct loop *loop;
    struct net net;
    struct holders *holders;     /* kept */
    struct net_addr self;        /* never asked */
    const struct json *settings; /* `dns` of keelson.yaml, checked; kept */
};

struct forward_waiter { /* the caller's; list_remove ends the wait */
    struct list link;
    upstream_fn *done;
    void *ctx;
};

int forward_new(const struct forward_options *o, struct forward **ret_forward,
                struct err *err) MUST_CHECK;
void forward_free(struct forward *f); /* when nobody waits any more */
/* The machine's: for the names that the settings say nothing of. */
void forward_set_resolvers(struct forward *f, const struct net_addr *resolvers, size_t count);

/* A remembered answer, valid in this turn, with the seconds that it has left; n 0: none. */
struct str forward_recall(struct forward *f, const struct dns_query *q,
                          const struct net_addr *client, uint32_t *ret_left_s);
/* As upstream_ask. */
int forward_ask(struct forward *f, const struct dns_query *q, const struct net_addr *client,
                struct forward_waiter *w) MUST_CHECK;

#endif
