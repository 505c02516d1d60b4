/*
 * Resolves one client query, independent of the transport:
 *
 *   rewrite --> zone ------------------------------------> name put back, shuffled, cut
 *          \      \ an external name leads outside     /
 *           `------`--> remembered, or forwarded -----'
 */
#ifndef DNS_RESOLVER_H
#define DNS_RESOLVER_H

#include "node/dns/forward.h"
#include "node/dns/zone.h"

struct resolver;

struct resolver_client {
    void *stream; /* the caller's; NULL: UDP */
    struct net_addr addr;
    bool at_node; /* the caller's: which of its UDP sockets */
};

struct resolver_options { /* all is kept */
    struct loop *loop;
    const struct zone *zone;
    struct forward *forward;
    struct holders *holders;
    const struct json *rewrites; /* dns.rewrites of keelson.yaml, checked */
    void (*send)(void *ctx, const struct resolver_client *to, struct str answer);
    void *ctx;
};

int resolver_new(const struct resolver_options *o, struct resolver **ret_resolver) MUST_CHECK;
void resolver_free(struct resolver *r);
/* The response is sent at once or later; to what is no question, never. */
void resolver_ask(struct resolver *r, const struct resolver_client *from, struct str message);
void resolver_forget(struct resolver *r, const void *stream); /* nothing more is sent there */
void resolver_zone_changed(struct resolver *r);

#endif
