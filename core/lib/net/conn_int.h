/* A connection's state, for conn.c and conn_pools.c. */
#ifndef WIRE_CONN_INT_H
#define WIRE_CONN_INT_H

#include "lib/base/share.h"
#include "lib/net/conn.h"

enum state { CONNECTING, HANDSHAKE, OPEN, FINISHING, CLOSED };

struct conn {
    struct loop *loop;
    struct net net;
    const struct conn_handlers *handlers;
    void *ctx;
    struct loop_fd fd;
    struct loop_timer timer;
    struct loop_task send;  /* what this turn wrote */
    struct loop_task again; /* bytes that were unread, or TLS that holds more plain text */
    struct list in_group;
    struct share_claim claim, unsent_claim; /* conn_pools.h */
    size_t owner_unsent_bytes;
    struct tls *tls;
    struct buf out; /* plain connection: unsent bytes; TLS: plain text not yet encrypted */
    struct buf unread;
    enum state state;
    bool bulk, paused, high, freed, shut, peer_ended, aborted;
    unsigned depth;
    int linger_ms, stall_ms;
    bool keep_input, backpressure_wanted, backpressure_allowed;
    void (*on_input_ended)(void *ctx);
    bool input_ended, output_ended; /* of a half-close */
    int write_error;                /* no write may follow it; reported when the connection ends */
    int64_t written;                /* bytes that the socket has taken */
    struct {
        int limit_ms;
        unsigned kinds; /* 0: the timer is a fixed deadline */
        int64_t last_ms;
        struct conn_sample sample;
    } progress;
};

/* It is no longer open, and its owner gets `closed` from the loop. */
void conn_abort_soon(struct conn *c);

#endif
