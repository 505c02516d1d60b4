/* See replica_status.h. */
#include "controlplane/store/replica_status.h"

#include "controlplane/store/command.h"
#include "controlplane/store/store_int.h"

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

static bool open_writes(const struct raft_entry *e, struct command_reader *reader)
{
    struct command_origin origin;
    struct store_compare compare;
    struct str command;
    if (!e || e->kind != RAFT_ENTRY_COMMAND ||
        command_origin_read(str_make(e->bytes, e->size), &origin, &command) < 0 ||
        command_read(command, reader) < 0)
        return false;
    while (reader->compares)
        if (command_next_compare(reader, &compare) < 0)
            return false;
    return true;
}

void replica_each_unapplied(const struct store *s, void (*fn)(void *ctx, const struct store_op *op),
                            void *ctx)
{
    for (uint64_t index = s->applied + 1; index <= raft_last_index(&s->raft); index++) {
        struct command_reader reader;
        struct store_op op;
        if (open_writes(raft_entry_at(&s->raft, index), &reader))
            while (command_next_op(&reader, &op) > 0)
                fn(ctx, &op);
    }
}

uint32_t replica_election_timeout_ms(const struct store *s)
{
    return s->raft.election_ticks * s->o.tick_ms;
}
