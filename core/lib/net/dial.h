/*
 * A TCP connection to a host: looks its name up and tries all addresses, alternating between the
 * families. The next attempt starts when one fails or has taken 250 ms, and the first to connect
 * wins (RFC 8305).
 */
#ifndef WIRE_DIAL_H
#define WIRE_DIAL_H

#include "lib/net/resolve.h"

struct dial;

struct dial_options {
    struct loop *loop;
    struct net net;
    struct resolve_source names;
    const char *host; /* kept */
    uint16_t port;
    struct net_addr address; /* with port, instead of a lookup; family 0: none */
    int64_t timeout_ms;      /* from the start of the last attempt */
    /* May a loopback or link-local address be used? NULL: yes. */
    bool (*allow_local)(void *ctx);
    /* One of the two is called, from the loop, and may free the dial. fd is the receiver's. The
     * failure is -E_UNAVAILABLE, -E_TIMEOUT, or -E_FORBIDDEN if all addresses are refused. */
    void (*connected)(void *ctx, int fd, const struct net_addr *peer);
    void (*failed)(void *ctx, const struct err *err);
    void *ctx;
};

int dial_start(const struct dial_options *o, struct dial **ret_dial) MUST_CHECK;
void dial_free(struct dial *d); /* accepts NULL */
bool dial_resolved(const struct dial *d);
/* After `connected`, if that server was of no use: continues with the other addresses. False: none
 * is left. */
bool dial_next(struct dial *d);

#endif
