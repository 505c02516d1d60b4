/* Counts an outgoing connection in a pool until it closes, whoever owns it by then. */
#ifndef WIRE_CONN_CLAIM_H
#define WIRE_CONN_CLAIM_H

#include "lib/net/client_pool.h"
#include "lib/net/conn.h"

/* For a connection that is in no pool. -E_TOO_MANY, -E_NOMEM. */
int conn_claim_take(struct client_pool *p, struct conn *c, const char *holder) MUST_CHECK;
/* The `evict` of such a pool. The connection's owner gets `closed` from the loop. */
void conn_claim_evict(struct share_claim *claim);

#endif
