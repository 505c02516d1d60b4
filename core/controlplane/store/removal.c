/*
 * Members that are none any more. Who is removed while it is away never hears of it by the log: back
 * again it campaigns, for ever and in vain, or together with others of its kind even with success.
 * The leader tells it, once a majority has confirmed that it leads and all that was committed
 * before is applied: then its members are the cluster's.
 *
 * Who is told keeps that durably and begins again, as a replica that takes no part in anything. It
 * does not believe it when its log holds what a later leader gave it: then it was added again since.
 */
#include "controlplane/store/reopen.h"
#include "controlplane/store/store_int.h"

uint64_t store_former_id(const struct store *s)
{
    return s->worker.hard.former_id;
}

bool store_removed(const struct store *s)
{
    return s->removed;
}

static void tell(struct store *s, uint64_t to, uint64_t term)
{
    struct peer_msg m = {.kind = PEER_MSG_REMOVED, .number = to, .index = term};
    replica_send(s, to, &m, STR(""));
}

void store_dismiss(struct store *s, uint64_t to)
{
    tell(s, to, UINT64_MAX);
}

/* Also by a change that is under way. */
static bool is_member(const struct store *s, uint64_t id)
{
    return raft_members_find(&s->members, id) || raft_members_find(&s->raft.members, id);
}

static void confirmed(void *ctx, int rc)
{
    struct store *s = ctx;
    uint64_t id = s->doubted;
    s->doubted = 0;
    if (!rc && s->leading && !is_member(s, id))
        tell(s, id, s->raft.hard.term);
}

void removal_doubt(struct store *s, const struct raft_message *m)
{
    bool campaigns = m->kind == RAFT_PREVOTE || m->kind == RAFT_VOTE;
    if (!campaigns || !s->leading || s->doubted || is_member(s, m->from))
        return;
    s->doubted = m->from;
    if (store_read(s, confirmed, s))
        s->doubted = 0; /* it will campaign again */
}

void removal_receive(struct store *s, const struct peer_msg *m)
{
    if (m->number != s->raft.id || raft_term_at(&s->raft, raft_last_index(&s->raft)) > m->index)
        return;
    s->removed = true; /* from now on it says nothing */
    s->hard_dirty = true;
}

void removal_check(struct store *s)
{
    if (s->removed && s->worker.hard.removed)
        store_request_reopen(s, "this replica was removed from the cluster, and no longer serves requests");
}
