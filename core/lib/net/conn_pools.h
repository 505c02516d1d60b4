/*
 * Shares a listener's connections, and the memory of their unsent output, among its clients.
 *
 * A new connection is always accepted, and counts against its address until its client is known.
 * The two kinds have separate pools, so anonymous clients displace only each other, and a user who
 * leaks connections keeps nobody at the same address out. A connection counts until it closes,
 * whoever owns it by then. An evicted one gets `closed` from the loop.
 */
#ifndef WIRE_CONN_POOLS_H
#define WIRE_CONN_POOLS_H

#include "lib/net/client_pool.h"
#include "lib/net/conn.h"

enum { CONN_ANONYMOUS_UNSENT_BYTES = 32 * 1024 * 1024, CONN_UNSENT_BYTES = 256 * 1024 * 1024 };

struct conn_pools {
    struct client_pool anonymous, authenticated, anonymous_unsent, unsent;
};

/* May be repeated while there is no connection. */
void conn_pools_init(struct conn_pools *p, struct loop *loop, struct client_pool_reporter reporter);
void conn_pools_done(struct conn_pools *p); /* connections may outlive it */

int conn_pools_add(struct conn_pools *p, struct conn *c, const struct net_addr *peer) MUST_CHECK;
/* The first holder that is admitted keeps the connection. -E_TOO_MANY, -E_NOMEM: it stays
 * anonymous. */
int conn_pools_identify(struct conn_pools *p, struct conn *c, const char *holder) MUST_CHECK;
/* The same by the peer's certificate, if it has a valid one. */
void conn_pools_identify_peer(struct conn_pools *p, struct conn *c);
const char *conn_holder(const struct conn *c); /* "": it is in no pool */

/* For a process that is out of descriptors. False: no holder has many. */
bool conn_pools_free_descriptors(struct conn_pools *p);
/* Output that the owner has not passed to the connection yet, for the next function. */
void conn_set_owner_unsent(struct conn *c, size_t bytes);
/* Visits all connections, and evicts until their unsent output fits. */
void conn_pools_limit_unsent(struct conn_pools *p);
/* Instead, for an owner that counts by itself: charges the bytes to its holder in `unsent`. */
void conn_pools_set_unsent(struct conn_pools *p, struct conn *c, size_t bytes);

#endif
