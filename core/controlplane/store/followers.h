/*
 * How far each follower is behind the leader, in time. A count of entries would depend on the write
 * rate. As in Ongaro's thesis (4.2.1), a round lasts until the follower has confirmed what the log
 * held when the round began. Sampled at each tick.
 */
#ifndef STORE_FOLLOWERS_H
#define STORE_FOLLOWERS_H

#include "controlplane/store/store.h"

struct follower {
    uint64_t id, term;
    uint64_t match;       /* when the last round ended */
    uint64_t round_index; /* that ends the current round; 0: none is running */
    int64_t round_start_ms;
    int64_t last_round_ms; /* its duration */
    uint32_t
        responsive_ticks; /* left; in ticks, so that a long step of the leader does not count */
};

void followers_tick(struct store *s); /* before Raft's tick */

/* These return 0 or false unless this replica leads and `id` is another member. */
int64_t follower_round_ms(const struct store *s, uint64_t id); /* of the last completed round */
/* It responds to heartbeats, whatever its disk does. */
bool follower_responds(const struct store *s, uint64_t id);
/* It responds, and confirms entries soon enough for a quorum to depend on it. */
bool follower_caught_up(const struct store *s, uint64_t id);

#endif
