/* A leader that is told to stop hands over first, so that writes do not wait for an election. */
#ifndef STORE_PEERS_HANDOVER_H
#define STORE_PEERS_HANDOVER_H

#include "controlplane/store/peers/peers.h"
#include "controlplane/store/store.h"

/* Stops the loop: at once if this replica does not lead or has no successor, else when another one
 * leads or 2 s have passed. The caller keeps h, zeroed at first, until handover_done. */
struct handover {
    struct loop *loop;
    struct store *store;
    struct loop_timer timer;
    int64_t deadline_ms;
};
void handover_start(struct handover *h, struct loop *loop, struct store *store,
                    struct peers *peers);
void handover_done(struct handover *h);

#endif
