/*
 * A group of upstream DNS servers with failover. Over UDP each query has a socket with a random
 * port, and a random ID; the response is checked against both and against the question. Over TCP
 * (after truncation) and TLS (RFC 7858), all queries to a server share one connection. A response
 * to any transmission is accepted, also after another server was tried (RFC 1035, 7.3).
 *
 * Each query tries the servers in order, since only the first may know the LAN's names. One that
 * has timed out is waited for only briefly, until it responds to anything.
 *
 * Loop detection: a server that timed out is sent a random name; if that comes back as a query, the
 * server forwards to us and is skipped for a while.
 */
#ifndef DNS_UPSTREAM_H
#define DNS_UPSTREAM_H

#include "node/dns/holders.h"
#include "node/dns/message.h"

enum { UPSTREAM_SERVERS = 4 };
enum {
    UPSTREAM_CLIENT_MS = 4500
}; /* how long one client may wait: C libraries give up after 5 s */

struct upstream;

struct upstream_options { /* all is kept */
    struct loop *loop;
    struct net net;
    struct holders *holders;
    const char *domain;      /* that they are asked about; "": any */
    struct tls_context *tls; /* NULL: plain */
    const char *tls_name;
};

/* answer.n 0: no server gave one. */
typedef void upstream_fn(void *ctx, struct str answer);

int upstream_new(const struct upstream_options *o, struct upstream **ret_upstream) MUST_CHECK;
void upstream_free(struct upstream *u); /* queries in progress end without a call */
/* Port 0 is the usual one. */
void upstream_set_servers(struct upstream *u, const struct net_addr *servers, size_t count);
/* done runs once, from the loop, within twice UPSTREAM_CLIENT_MS. Never after -E_TOO_MANY,
 * -E_NOMEM, or -E_UNAVAILABLE: it is our own question that has come back. */
int upstream_ask(struct upstream *u, const struct dns_query *q, const struct net_addr *client,
                 upstream_fn *done, void *ctx) MUST_CHECK;

#endif
