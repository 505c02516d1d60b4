/*
 * Multiplexes TCP connections over one carrier connection. One side adds connections that it has
 * accepted; for each, the other side connects to a fixed address of its own choice. Every stream
 * has a flow-control window, so a slow reader blocks no other.
 *
 * A frame is a type (one byte), a stream and a value (four each):
 *   OPEN    DATA, and as many bytes    WINDOW: so many more may be sent    CLOSE    PING
 * Both sides ping every 5 s, which also keeps a NAT's entry, and give up after 20 s of silence.
 */
#ifndef WIRE_MUX_H
#define WIRE_MUX_H

#include "lib/net/conn.h"

/* How a node asks an API server for a carrier connection (controlplane/frontend/reverse_tunnels.h,
 * controlplane/join/reverse_tunnel.h). */
#define MUX_UPGRADE "keelson-mux/1"
#define MUX_PATH    "/way-back"
/* A header: who sees the request come from this address answers 204, as there is no NAT. */
#define MUX_UNLESS_FROM "keelson-unless-from"

enum { MUX_MAX_STREAMS = 3072 };

struct mux;

struct mux_options {
    struct loop *loop;
    struct net net;
    struct net_addr target;                     /* family 0: the peer may open no streams */
    void (*closed)(void *ctx, const char *why); /* must free the mux */
    void *ctx;
};

/* Takes carrier over on success, and sets its handlers. */
int mux_new(const struct mux_options *o, struct conn *carrier, struct mux **ret_mux) MUST_CHECK;
void mux_free(struct mux *m); /* with its streams; accepts NULL */
/* Takes fd over on success. -E_TOO_MANY beyond MUX_MAX_STREAMS at once, -E_NOMEM. */
int mux_carry(struct mux *m, int fd) MUST_CHECK;

#endif
