/*
 * A connected socket as a `struct net`, so that conn_connect can start TLS on it after other
 * traffic, such as a proxy's CONNECT. It can add a TLS layer of its own below the connection's.
 */
#ifndef WIRE_SOCKET_LAYER_H
#define WIRE_SOCKET_LAYER_H

#include "lib/port/net.h"
#include "lib/port/tls.h"

/* Reads need this much room: plain text left in the layer would not make the socket readable. */
enum { SOCKET_LAYER_READ_BYTES = 16 * 1024 };

struct socket_layer;

/* Takes fd over, also on failure. */
int socket_layer_new(struct net below, int fd, struct socket_layer **ret_layer) MUST_CHECK;
void socket_layer_unref(struct socket_layer *l); /* the last one closes the socket; accepts NULL */

/* `connect` returns the socket whatever the address, and holds a reference until `close`. After
 * -E_AGAIN, the next write must begin with the same bytes. Only stream operations are available. */
struct net socket_layer_net(struct socket_layer *l);

/* Adds the TLS layer, as a client; then call socket_layer_handshake until it returns 0. */
int socket_layer_start_tls(struct socket_layer *l, struct tls_context *context,
                           const char *server_name) MUST_CHECK;
/* -E_AGAIN: wait for *ret_events, which is POLL_IN or POLL_OUT. */
int socket_layer_handshake(struct socket_layer *l, unsigned *ret_events,
                           struct err *err) MUST_CHECK;

#endif
