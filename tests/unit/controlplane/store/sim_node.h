/* A loop on poll(2) with a simulated clock, and a store on it with short ways to use it. */
#ifndef TESTS_UNIT_STORE_SIM_NODE_H
#define TESTS_UNIT_STORE_SIM_NODE_H

#include "sim_disk.h"
#include "controlplane/store/disk/seal.h"
#include "controlplane/store/store.h"

/* Each turn of a loop takes a fixed step. A wait passes at once, unless a thread is at work. */
extern struct sim_clock {
    int64_t passed_ns;
    int64_t frozen_s; /* not 0: the wall clock stands there */
    bool manual;      /* only the test adds to passed_ns */
} sim_clock;

struct sim_node {
    struct loop *loop;
    struct store *store; /* NULL while closed */
    struct store_options options;
    char fatal[512]; /* what on_fatal said */
    int fatal_count;
    struct store_result result; /* of the last node_* command */
    int waiting;
    struct err err;
    bool sealed; /* to be opened so, with the keys its disk holds, or a first one */
    uint64_t draws;
};

/* Small segments and snapshots, synchronous; change node->options before node_open. */
void node_init(struct sim_node *node);
void node_done(struct sim_node *node);
int node_open(struct sim_node *node, struct disk disk);
void node_close(struct sim_node *node);

/* The keys of the disk's file, unwrapped, with a new one behind them if add or there is none. */
int node_keys(struct sim_node *node, struct disk disk, bool add, struct seal_keys *ret_keys);
int node_seal(struct sim_node *node, const struct seal_keys *keys, struct seal **ret_seal);
int node_rotate(struct sim_node *node); /* a new key, when it can; does not wait */

/* Turns until nothing waits, or a second passed. */
void node_settle(struct sim_node *node);
int node_txn(struct sim_node *node, const struct store_compare *c, size_t cn,
             const struct store_op *o, size_t on); /* waits; the result's rc, or the call's */
int node_put(struct sim_node *node, const char *key, const char *value);
int node_delete(struct sim_node *node, const char *key);
/* The value as a terminated string in a static buffer; NULL when absent. */
const char *node_get(struct sim_node *node, const char *key);

#endif
