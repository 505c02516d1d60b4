/*
 * Where the commands of a store are ordered and kept. By itself a store does that: with Raft, in a log of
 * its own (replica.c). With store_options.order it is done elsewhere, in a database that several such
 * stores share, and the store is a copy of the state there: it begins without any member and is filled
 * by store_order_load; from then on store_order_apply tells it of each change, in order. Revisions are
 * those of the database, so they may leave numbers out.
 */
#ifndef STORE_ORDER_H
#define STORE_ORDER_H

#include "controlplane/store/command.h"
#include "controlplane/store/store.h"
#include "controlplane/store/tree.h"

struct store_order_ops {
    /* As store_txn; the bounds of the command are checked, `size` is its command_size. The `attached` of
     * ops are not its business. done comes when the store has applied the revision that it tells. */
    int (*txn)(void *self, const struct command *c, size_t size, store_done_fn *done, void *ctx);
    int (*read)(void *self, store_ready_fn *ready, void *ctx); /* as store_read */
    /* Once, with store_close: ends commands and reads with -E_CLOSED, frees self. */
    void (*close)(void *self);
    void (*stats)(const void *self, struct store_stats *stats); /* fills in the members about it */
};

/* The whole state, as of revision; takes over root. Once, before there are watches. */
void store_order_load(struct store *s, struct tree_node *root, int64_t revision);
/* What one revision changed: puts, and deletes of single keys. Watches are told. revision is greater than
 * all before. -E_NOMEM: nothing changed. */
int store_order_apply(struct store *s, int64_t revision, const struct store_op *ops, size_t count) MUST_CHECK;
/* Nothing was changed up to revision but what it was told. */
void store_order_advance(struct store *s, int64_t revision);
/* Who leads now, by store_id; 0: not known. */
void store_order_lead(struct store *s, uint64_t leader);
/* Index of the first compare of a command (as bytes) that does not hold now; -1: all do. */
int store_order_failed(const struct store *s, struct str command);

#endif
