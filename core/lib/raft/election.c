/* Elections: pre-vote, vote, and counting both. */
#include "lib/base/assert.h"
#include "lib/raft/raft_int.h"

void raft_timeout_draw(struct raft *r)
{
    r->timeout_ticks = r->election_ticks + (uint32_t)prng_below(&r->prng, r->election_ticks);
}

static void ask_all(struct raft *r, struct raft_actions *a, enum raft_message_kind kind,
                    uint64_t term)
{
    for (uint32_t i = 0; i < r->peer_count; i++) {
        r->peers[i].pre_granted = false;
        if (kind == RAFT_VOTE)
            r->peers[i].granted = false;
        if (r->peers[i].learner)
            continue;
        struct raft_message *m = raft_send(r, a, kind, r->peers[i].id);
        m->term = term;
        m->log_index = r->log.last;
        m->log_term = raft_log_term(&r->log, r->log.last);
    }
}

void raft_stand(struct raft *r, struct raft_actions *a, bool forced)
{
    r->role = RAFT_CANDIDATE;
    r->pre_voting = false;
    r->self_granted = false; /* until the vote is durable */
    r->hard = (struct raft_hard){.term = r->hard.term + 1, .vote = r->id};
    a->persist_hard = true;
    a->hard = r->hard;
    ask_all(r, a, RAFT_VOTE, r->hard.term);
    for (uint32_t i = 0; forced && i < a->message_count; i++)
        a->messages[i].forced = a->messages[i].kind == RAFT_VOTE;
}

/* A pre-vote promises nothing, so this node's own counts at once. */
static void count_pre_votes(struct raft *r, struct raft_actions *a)
{
    uint32_t granted = r->self_voter;
    for (uint32_t i = 0; i < r->peer_count; i++)
        granted += r->peers[i].pre_granted && !r->peers[i].learner;
    if (granted >= raft_majority(r))
        raft_stand(r, a, false);
}

void raft_campaign(struct raft *r, struct raft_actions *a)
{
    r->leader = 0;
    r->ticks = 0;
    raft_timeout_draw(r);
    if (r->role != RAFT_CANDIDATE)
        r->role = RAFT_PRE_CANDIDATE;
    r->pre_voting = true;
    ask_all(r, a, RAFT_PREVOTE, r->hard.term + 1);
    count_pre_votes(r, a);
}

void raft_count_votes(struct raft *r, struct raft_actions *a)
{
    uint32_t granted = r->self_granted && r->self_voter;
    for (uint32_t i = 0; i < r->peer_count; i++)
        granted += r->peers[i].granted && !r->peers[i].learner;
    if (granted >= raft_majority(r))
        raft_become_leader(r, a);
}

static bool log_is_current(const struct raft *r, const struct raft_message *m)
{
    uint64_t term = raft_log_term(&r->log, r->log.last);
    return m->log_term > term || (m->log_term == term && m->log_index >= r->log.last);
}

void raft_receive_vote(struct raft *r, struct raft_actions *a, const struct raft_message *m)
{
    bool granted = raft_whole(r) && log_is_current(r, m);
    if (m->kind == RAFT_PREVOTE) {
        /* While a leader is alive nobody is helped to depose it. */
        bool leader_alive = r->role == RAFT_LEADER || (r->leader && r->ticks < r->election_ticks);
        bool voting = r->hard_pending || (r->role == RAFT_CANDIDATE && r->voter_ticks);
        granted = granted && m->term > r->hard.term && !leader_alive && !voting;
        /* Of two that ask each other at once only one goes on, or they would split the vote. */
        if (granted && m->from < r->id)
            r->pre_voting = false;
        struct raft_message *reply = raft_send(r, a, RAFT_PREVOTE_REPLY, m->from);
        reply->ok = granted;
        if (granted)
            reply->term = m->term;
        return;
    }
    ASSERT(m->term == r->hard.term);
    granted = granted && (r->hard.vote == m->from || (r->hard.vote == 0 && r->leader == 0));
    if (granted) {
        if (r->hard.vote == 0) {
            r->hard.vote = m->from;
            a->persist_hard = true;
            a->hard = r->hard;
        }
        r->ticks = 0;
    }
    raft_send(r, a, RAFT_VOTE_REPLY, m->from)->ok = granted;
}

void raft_receive_vote_reply(struct raft *r, struct raft_actions *a, const struct raft_message *m)
{
    struct raft_peer *p = raft_peer_of(r, m->from);
    if (!p || !m->ok)
        return;
    if (m->kind == RAFT_PREVOTE_REPLY && r->pre_voting && m->term == r->hard.term + 1) {
        p->pre_granted = true;
        count_pre_votes(r, a);
    }
    if (m->kind != RAFT_VOTE_REPLY || r->role != RAFT_CANDIDATE)
        return;
    p->granted = true;
    raft_count_votes(r, a);
}
