/*
 * A thread that repeats a replica's heartbeat while the loop is in a long step, so that a busy
 * member does not count as failed. It gives up after KEEPALIVE_MAX_MS, so that a stuck one does.
 */
#ifndef STORE_PEERS_KEEPALIVE_H
#define STORE_PEERS_KEEPALIVE_H

#include <pthread.h>

#include "controlplane/store/peers/peer_msg.h"
#include "controlplane/store/store.h"

enum { KEEPALIVE_PERIOD_MS = 100, KEEPALIVE_MAX_MS = 4000 };

struct keepalive_message {
    char bytes[PEER_MSG_RAFT_HEAD];
    uint64_t to[RAFT_NODES_MAX];
    unsigned count;
};

struct keepalive {
    struct store_transport transport;
    bool threaded, started, start_failed;
    pthread_t thread;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;
    bool stop;
    unsigned polls; /* since keepalive_set */
    struct keepalive_message message;
};

/* threaded false: the caller runs keepalive_poll. */
void keepalive_init(struct keepalive *k, struct store_transport transport, bool threaded);
void keepalive_done(struct keepalive *k);
/* From the loop, more often than KEEPALIVE_PERIOD_MS. The thread starts with the first receiver. */
void keepalive_set(struct keepalive *k, const struct keepalive_message *message);
/* What the thread does in each period. */
void keepalive_poll(struct keepalive *k);

#endif
