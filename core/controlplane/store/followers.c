/* See followers.h. */
#include "controlplane/store/followers.h"

#include <string.h>

#include "controlplane/store/replica_status.h"
#include "controlplane/store/store_int.h"

static const struct follower *find(const struct store *s, uint64_t id)
{
    if (s->raft.role != RAFT_LEADER)
        return NULL;
    for (const struct follower *f = s->followers; f < s->followers + RAFT_NODES_MAX; f++)
        if (f->id == id && f->term == s->raft.hard.term)
            return f;
    return NULL;
}

static void sample(const struct store *s, const struct raft_peer *p, struct follower *f)
{
    const int64_t now_ms = loop_now_ms(s->o.loop);
    const uint64_t last = raft_last_index(&s->raft);
    if (p->heard)
        f->responsive_ticks = s->raft.election_ticks;
    else if (f->responsive_ticks)
        f->responsive_ticks--;
    if (p->match < f->round_index)
        return;
    if (p->match > f->match)
        f->last_round_ms = now_ms - f->round_start_ms;
    f->match = p->match;
    f->round_index = p->match < last ? last : 0;
    f->round_start_ms = now_ms;
}

void followers_tick(struct store *s)
{
    const struct raft *r = &s->raft;
    if (r->role != RAFT_LEADER)
        return;
    struct follower next[RAFT_NODES_MAX] = {0};
    for (uint32_t i = 0; i < r->peer_count; i++) {
        const struct follower *known = find(s, r->peers[i].id);
        next[i] = known ? *known
                        : (struct follower){.id = r->peers[i].id,
                                            .term = r->hard.term,
                                            .round_start_ms = loop_now_ms(s->o.loop)};
        sample(s, &r->peers[i], &next[i]);
    }
    memcpy(s->followers, next, sizeof next);
}

int64_t follower_round_ms(const struct store *s, uint64_t id)
{
    const struct follower *f = find(s, id);
    return f ? f->last_round_ms : 0;
}

bool follower_responds(const struct store *s, uint64_t id)
{
    const struct follower *f = find(s, id);
    return f && f->responsive_ticks;
}

bool follower_caught_up(const struct store *s, uint64_t id)
{
    const struct follower *f = find(s, id);
    if (!f || !f->match || !f->responsive_ticks ||
        store_member_match(s, id) < s->raft.log.base_index)
        return false;
    return !f->round_index || (f->last_round_ms < REPLICA_DISK_STUCK_MS &&
                               loop_now_ms(s->o.loop) - f->round_start_ms < REPLICA_DISK_STUCK_MS);
}
