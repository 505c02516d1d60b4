/* See replica_status.h. */
#include "store/replica_status.h"

#include "store/store_int.h"

struct replica_status replica_status(const struct store *s)
{
    return (struct replica_status){.disk = slow_disk_stats(s),
                                   .leader_changes = s->leader_changes,
                                   .committed = s->raft.commit,
                                   .commands_pending = s->pending_count,
                                   .commands_failed = s->commands_failed};
}

bool replica_is_behind(const struct store *s)
{
    return (s->behind && s->raft.role != RAFT_LEADER) || s->replacement.due || s->failed;
}

uint32_t replica_election_timeout_ms(const struct store *s)
{
    return s->raft.election_ticks * s->o.tick_ms;
}
