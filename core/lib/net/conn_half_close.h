/* Half-closing an open connection without TLS, for relays. */
#ifndef WIRE_CONN_HALF_CLOSE_H
#define WIRE_CONN_HALF_CLOSE_H

#include "lib/net/conn.h"

/* At the orderly end of the peer's input, the owner gets this call in place of `closed`, and may go
 * on writing until it calls conn_finish. */
void conn_allow_half_close(struct conn *c, void (*input_ended)(void *ctx));
/* Sends what is queued and then closes our side. Input is still delivered. */
void conn_end_output(struct conn *c);

#endif
