/*
 * What a replica does while disks are slow: requests and leadership transfers get more time. If its
 * own disk is stuck, it lets another member lead.
 */
#include "controlplane/store/replica_status.h"
#include "controlplane/store/store_int.h"
#include "lib/base/log.h"

enum {
    EXTENSION_MS = 26 * 1000, /* with ANSWER_MS, what kube-apiserver allows a write */
    TRANSFER_SYNCS = 5,       /* until the successor has all entries and its own vote on disk */
    TRANSFER_MAX_MS = 15 * 1000,
};

struct disk_stats slow_disk_stats(const struct store *s)
{
    struct disk_stats stats = {0};
    if (s->o.disk.ops && s->o.disk.ops->stats)
        s->o.disk.ops->stats(s->o.disk.ctx, &stats);
    return stats;
}

bool replica_disk_stuck(struct store *s)
{
    const uint64_t syncs = slow_disk_stats(s).syncs;
    if (syncs != s->disk_syncs)
        s->disk_progress_ms = loop_now_ms(s->o.loop);
    s->disk_syncs = syncs;
    return s->job_runs && loop_now_ms(s->o.loop) - s->disk_progress_ms >= REPLICA_DISK_STUCK_MS;
}

uint32_t slow_disk_election_ticks(struct store *s)
{
    const int64_t own_ms = slow_disk_stats(s).last_ns / 1000000;
    const int64_t successor_ms = follower_round_ms(s, s->raft.transfer_to);
    const int64_t ms = TRANSFER_SYNCS * (own_ms > successor_ms ? own_ms : successor_ms);
    return (uint32_t)(replica_disk_stuck(s) || ms > TRANSFER_MAX_MS ? TRANSFER_MAX_MS : ms) /
           s->o.tick_ms;
}

bool slow_disk_extends(struct store *s, int64_t deadline_ms, uint64_t index)
{
    const int64_t overdue_ms = loop_now_ms(s->o.loop) - deadline_ms;
    const int64_t election_ms = 2 * (int64_t)slow_disk_election_ticks(s) * s->o.tick_ms;
    if (overdue_ms >= EXTENSION_MS || replica_disk_stuck(s))
        return false;
    return overdue_ms < election_ms || (s->raft.leader && s->applied < index);
}

/* The others can elect a leader only if they commit without this replica. */
void slow_disk_tick(struct store *s)
{
    const struct raft *r = &s->raft;
    if (r->role != RAFT_LEADER || r->transfer_to || !r->peer_count || r->commit <= r->persisted ||
        !replica_disk_stuck(s))
        return;
    /* In turn, because one may have failed. */
    const struct raft_peer *p = &r->peers[s->next_successor++ % r->peer_count];
    if (p->match >= r->commit && store_transfer(s, p->id) == 0)
        log_warn("handing over leadership to %016llx, because the disk does not respond",
                 (unsigned long long)p->id);
}
