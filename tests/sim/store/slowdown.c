/* A slow cluster keeps its leader and serves every request, and it still replaces a failed leader.
 */
#include "sim.h"

#define SYNC_NS         (3 * SECOND)
#define ONE_WAY_NS      (200 * MS)
#define ROUND_NS        (5 * SECOND)
#define FAILOVER_MAX_NS (30 * SYNC_NS) /* six each to open and to elect, and votes may be split */

enum { ROUNDS = 12 };

static void run_for(struct cluster *s, int64_t duration_ns)
{
    for (const int64_t end_ns = sim.now_ns + duration_ns; !s->failure[0] && sim.now_ns < end_ns;)
        advance(s);
}

static void cause(struct cluster *s, enum slowdown slowdown, const struct node *leader)
{
    if (slowdown == SLOW_NETWORK || slowdown == SLOW_DISKS_AND_NETWORK)
        streams_delay(s->streams, ONE_WAY_NS);
    for (struct node *n = s->nodes; n < s->nodes + s->node_count; n++) {
        if (slowdown == SLOW_DISKS || slowdown == SLOW_DISKS_AND_NETWORK ||
            slowdown == (n == leader ? SLOW_LEADER_DISK : SLOW_FOLLOWER_DISKS))
            sim_disk_latency(n->disk, &sim.now_ns, SYNC_NS);
        if (slowdown == LONG_STEPS && sim_chance(2))
            node_stall(n, (KEEPALIVE_MAX_MS - 100) * MS);
        if (slowdown == PAUSES && sim_chance(2))
            n->paused_to_ns = sim.now_ns + (PAUSES_TIMEOUT_MS - 500) * MS;
    }
}

static void elect(struct cluster *s)
{
    const int64_t start_ns = sim.now_ns;
    while (!s->failure[0] && !leader_of(s) && sim.now_ns - start_ns < FAILOVER_MAX_NS)
        advance(s);
    sim_trace("failover: %lld ms", (sim.now_ns - start_ns) / MS);
    if (!leader_of(s))
        fail(s, "the slow cluster elects no leader");
}

/* First the leader fails, then all lose power. */
static void replace_leader(struct cluster *s, struct node *leader)
{
    node_down(leader, sim_chance(2));
    leader->up_at_ns = INT64_MAX;
    elect(s);
    for (struct node *n = s->nodes; n < s->nodes + s->node_count; n++) {
        node_down(n, true);
        n->up_at_ns = sim.now_ns;
    }
    elect(s);
}

/* The end of the run checks that it has caught up. */
static void backlog(struct cluster *s, struct node *slow)
{
    s->clients_at = &s->nodes[(slow->number + 1) % s->node_count];
    s->large_values = 2 * QUEUE_MAX_BYTES / LARGE_VALUE_BYTES;
    sim_disk_latency(slow->disk, &sim.now_ns, 2 * ROUND_NS);
    run_for(s, ROUND_NS);
    const size_t bytes = slow->store->queue_bytes;
    if (bytes <= QUEUE_MAX_BYTES || bytes > QUEUE_MAX_BYTES + CLIENTS * LARGE_VALUE_BYTES)
        fail(s, "%zu bytes wait for the disk of node %d", bytes, slow->number);
    s->clients_at = NULL;
}

static void burst(struct cluster *s, struct node *leader, struct node *slow)
{
    const uint64_t crashes = s->crashes;
    s->clients_at = leader;
    s->large_values = 7 * QUEUE_MAX_BYTES / 4 / LARGE_VALUE_BYTES;
    sim_disk_latency(slow->disk, &sim.now_ns, SYNC_NS);
    run_for(s, 4 * ROUND_NS);
    if (follower_caught_up(leader->store, slow->id))
        fail(s, "a follower with a backlog counts as caught up");
    run_for(s, 2 * ROUNDS * ROUND_NS);
    if (s->crashes != crashes || !follower_caught_up(leader->store, slow->id))
        fail(s, "a slow follower did not catch up from the log");
    s->clients_at = NULL;
}

/* The clients write about 70 times a second. */
static void slow_learner(struct cluster *s, struct node *leader, struct node *slow)
{
    s->clients_at = leader;
    node_wipe(slow);
    sim_disk_latency(slow->disk, &sim.now_ns, SYNC_NS);
    run_for(s, 30 * SYNC_NS); /* a dozen to open an empty store and save a snapshot */
    if (!all_well(s))
        fail(s, "a learner with a slow disk was not promoted");
    node_down(slow, true);
    slow->up_at_ns = sim.now_ns + ROUND_NS;
    run_for(s, 2 * SECOND);
    if (follower_caught_up(leader->store, slow->id))
        fail(s, "a member without power counts as caught up");
    s->clients_at = NULL;
}

static void slow_successor(struct cluster *s, struct node *leader, struct node *slow)
{
    const uint64_t term = store_term(leader->store);
    sim_disk_latency(slow->disk, &sim.now_ns, SYNC_NS);
    s->clients_at = leader;
    run_for(s, 3 * ROUND_NS + (int64_t)sim_below(SYNC_NS));
    s->clients_at = NULL;
    const int rc = store_transfer(leader->store, slow->id);
    run_for(s, 4 * ROUND_NS);
    if (rc || leader_of(s) != slow || store_term(slow->store) != term + 1)
        fail(s, "leadership did not pass to a member with a slow disk");
}

void slow_down(struct cluster *s, enum slowdown slowdown)
{
    s->calm_ns = sim.now_ns;  /* fewer requests */
    run_for(s, 2 * ROUND_NS); /* those to members that had not joined end */
    struct node *leader = leader_of(s);
    if (slowdown == BACKLOG) {
        backlog(s, &s->nodes[(leader->number + s->seed % 2) % s->node_count]);
        return;
    }
    static void (*const one_slow_follower[SLOWDOWNS_END])(struct cluster *, struct node *,
                                                          struct node *) = {
        [BURST] = burst, [SLOW_LEARNER] = slow_learner, [SLOW_SUCCESSOR] = slow_successor};
    if (one_slow_follower[slowdown]) {
        one_slow_follower[slowdown](s, leader, &s->nodes[(leader->number + 1) % s->node_count]);
        return;
    }
    if (!s->streams) {
        fail(s, "slowdown=%d needs links=1", slowdown);
        return;
    }
    const uint64_t term = store_term(leader->store);
    s->failed_requests = 0;
    for (int i = 0; i < ROUNDS; i++) {
        cause(s, slowdown, leader);
        run_for(s, ROUND_NS);
    }
    if (leader_of(s) != leader || store_term(leader->store) != term)
        fail(s, "slowdown=%d caused an election", slowdown);
    if (s->failed_requests)
        fail(s, "slowdown=%d made %llu requests fail", slowdown,
             (unsigned long long)s->failed_requests);
    replace_leader(s, leader);
    streams_delay(s->streams, 0);
}
