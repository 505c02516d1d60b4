/*
 * Reports what makes a member slow: its disk, its links to the others, long steps of its loop, and
 * elections. They appear in the log, in `keelson health`, and as metrics, under etcd's names where
 * those exist.
 */
#ifndef MAIN_CONTROL_LATENCY_H
#define MAIN_CONTROL_LATENCY_H

#include "controlplane/api/api.h"
#include "controlplane/store/peers/peers.h"

enum { LATENCY_FREQUENT_ELECTIONS = 4 };

struct latency { /* all zero: not started */
    struct loop *loop;
    struct api *api;
    struct store *store;
    struct peers *peers;
    struct loop_timer timer;
    struct metrics_collector collector;
    struct histogram busy;
    int64_t next_stall_log_ms, logged_stall_ms;
    uint64_t leader_changes;
    int64_t elected_ms[LATENCY_FREQUENT_ELECTIONS]; /* a ring, indexed by leader_changes */
    struct disk_stats disk;                         /* at the start of the current sample */
    int64_t sync_ms, round_trip_ms;                 /* as reported; 0: they are fast */
    struct latency_follower {
        uint64_t id, match;
        int64_t since_ms;
    } followers[RAFT_NODES_MAX];
};

/* peers NULL: the store is an external etcd. */
void latency_start(struct latency *l, struct loop *loop, struct api *api, struct store *store,
                   struct peers *peers);
void latency_stop(struct latency *l); /* before any of them is freed */

#endif
