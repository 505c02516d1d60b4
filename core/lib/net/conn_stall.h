/* A separate timeout for a peer that pauses reading. */
#ifndef WIRE_CONN_STALL_H
#define WIRE_CONN_STALL_H

#include "lib/net/conn.h"

/* While output waits for the peer, conn_finish and CONN_SENDING deadlines allow at least this. */
void conn_set_stall_ms(struct conn *c, int ms);
int conn_stall_ms(const struct conn *c); /* 0: not set */

#endif
