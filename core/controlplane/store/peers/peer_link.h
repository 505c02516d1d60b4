/*
 * A connection between two replicas over TLS (port/peer_tls.h). Each replica dials each other one
 * for what it sends; the other way go only the greeting and answers to pings. So what a link
 * carries arrives in order, and a slow receiver holds up nobody but itself.
 *
 * On the wire, little-endian: frames of u32 size (of what follows), u8 kind, and
 *   HELLO    u32 version (1), u64 from, u64 to, u8 n, n bytes: where `from` is reached; first in
 *            both directions, and only there
 *   MESSAGE  a message of the store (core/store/peers/peer_msg.h), at most STORE_MESSAGE_MAX bytes
 *   PING     u64, which a PONG gives back
 * The certificates' names must be those of HELLO: "%016llx.peers" of the replica's id.
 *
 * A link that cannot be opened in PEER_LINK_OPEN_MS, or hears no PONG for PEER_LINK_SILENT_MS
 * while the peer accepts none of the data that the PING waits behind, ends.
 */
#ifndef STORE_PEERS_PEER_LINK_H
#define STORE_PEERS_PEER_LINK_H

#include <pthread.h>

#include "lib/loop/loop.h"
#include "lib/port/net.h"
#include "lib/port/peer_tls.h"

enum {
    PEER_LINK_MESSAGE_MAX = 8 * 1024 * 1024,
    PEER_LINK_QUEUE_BYTES = 16 * 1024 * 1024, /* unsent, of one link */
    PEER_LINK_OPEN_MS = 5000,
    PEER_LINK_PING_MS = 1000,
    PEER_LINK_SILENT_MS = 5000,
    PEER_LINK_ADDRESS = 64,
};

void peer_link_name(uint64_t id, char ret_name[PEER_TLS_NAME]);

struct peer_link;

/* Dialed links on which a second thread may send. */
struct peer_link_group {
    pthread_mutex_t lock; /* held during each call into one of them, and their handlers */
    struct list links;
};
void peer_link_group_init(struct peer_link_group *g);
/* From any thread: writes the message, and what waits before it, as far as the socket takes them. */
void peer_link_group_send(struct peer_link_group *g, uint64_t peer, struct str message);

struct peer_link_handlers { /* all run from the loop; freeing the link from within is fine */
    /* Both have greeted. address: where it says that it is reached. */
    void (*opened)(void *ctx, uint64_t peer, const char *address);
    /* Of an accepted link; borrowed for the call. */
    void (*message)(void *ctx, uint64_t peer, struct str message);
    /* The end, once, not after peer_link_free. The link is still to be freed. */
    void (*closed)(void *ctx, int rc, const char *why);
    void (*pong)(void *ctx, int64_t round_trip_ns); /* may be NULL */
};

struct peer_link_options {
    struct loop *loop;
    struct net net;
    struct peer_tls_identity *identity; /* a reference is taken */
    struct peer_link_group *group;      /* or NULL */
    int extra_silent_ms;                /* added to PEER_LINK_SILENT_MS */
    uint64_t self;
    char address[PEER_LINK_ADDRESS]; /* where others reach this replica */
    const struct peer_link_handlers *handlers; /* kept */
    void *ctx;
};

int peer_link_dial(const struct peer_link_options *o, const struct net_addr *to, uint64_t peer,
                   struct peer_link **ret_link) MUST_CHECK;
/* Takes fd over on success. Who it is, `opened` tells. */
int peer_link_accept(const struct peer_link_options *o, int fd, struct peer_link **ret_link) MUST_CHECK;
void peer_link_free(struct peer_link *l); /* accepts NULL */
void peer_link_set_handlers(struct peer_link *l, const struct peer_link_handlers *handlers);
/* Delivers now what an open link has received. Not from one of its own handlers. */
void peer_link_drain(struct peer_link *l);
size_t peer_link_backlog(const struct peer_link *l); /* bytes that the peer has not acknowledged */

/* The parts together are one message. -E_BUSY: the queue is full; -E_CLOSED: not open; -E_TOO_LARGE. */
int peer_link_send(struct peer_link *l, const struct str *parts, size_t count) MUST_CHECK;
bool peer_link_is_open(const struct peer_link *l);

#endif
