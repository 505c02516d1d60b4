/*
 * Replaces the state of a running store through its log, so that all replicas follow.
 *
 * The new values are first put as ordinary keys below REPLACE_STAGED. Nothing reads that area; it
 * is in snapshots, but not in backups or in the quota. One command then puts REPLACE_COMMIT, whose
 * value is "REVISION\nPREFIX\nPREFIX...". Its result is a state that has the current values with
 * those prefixes and all staged ones, the latter with a revision above both REVISION and the
 * store's. The area and the history are gone. Needs GATE_RESTORE_IN_PLACE.
 *
 * Watches cannot follow that. A replica that has any stops applying at the command, writes the new
 * state as its snapshot, and must then be opened again.
 */
#ifndef STORE_REPLACE_H
#define STORE_REPLACE_H

#include "controlplane/store/store.h"

#define REPLACE_AREA     "R"
#define REPLACE_AREA_END "S"
#define REPLACE_STAGED   "Rk"
#define REPLACE_COMMIT   "Rx"

static inline bool replace_is_in_area(struct str key)
{
    return str_starts(key, STR(REPLACE_AREA));
}

/* What the area would cost as part of the quota. */
uint64_t replace_area_bytes(const struct store *s);
/* fn is called when the store must be opened again. It takes the place of
 * controlplane/store/reopen.h, so that the store can respond until it is closed. */
void replace_on_reopen(struct store *s, void (*fn)(void *ctx), void *ctx);

/* For the only replica, while it has no watches and was given no command: applies the ops without
 * the log. Nothing is durable until REPLACE_COMMIT has been given and the store asks to be opened
 * again; after a failure it must be closed. */
int replace_apply_offline(struct store *s, const struct store_op *ops, size_t count) MUST_CHECK;

#endif
