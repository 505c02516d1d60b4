/* The state of a store's Raft member and its disk, for metrics and health. All 0 with an external
 * etcd. */
#ifndef STORE_REPLICA_STATUS_H
#define STORE_REPLICA_STATUS_H

#include "controlplane/store/store.h"

enum { REPLICA_DISK_STUCK_MS = 10 * 1000 };

struct replica_status {
    struct disk_stats disk;
    uint64_t leader_changes, committed, commands_pending, commands_failed;
};

struct replica_status replica_status(const struct store *s);
uint32_t replica_election_timeout_ms(const struct store *s);
/* A write is waiting, and no fsync has completed for REPLICA_DISK_STUCK_MS. */
bool replica_disk_stuck(struct store *s);
/* It lacks committed entries that the leader's log has not begun to supply, so a snapshot may
 * follow or is arriving; or it must be opened again. */
bool replica_is_behind(const struct store *s);
/* The writes in the log that are not applied yet, in order. Some may never take effect. They are
 * borrowed until the next turn. */
void replica_each_unapplied(const struct store *s, void (*fn)(void *ctx, const struct store_op *op),
                            void *ctx);

#endif
