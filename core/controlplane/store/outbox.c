/*
 * Sends Raft's messages. One that promises something waits until that is on disk. Heartbeats and
 * the responses to them promise nothing, so they wait neither for the disk nor for the loop.
 */
#include <string.h>

#include "controlplane/store/store_int.h"

enum { OUTBOX_MAX = 4096 }; /* more are dropped, as a network may drop them */

static void transmit(struct store *s, const struct raft_message *m)
{
    NOT_ZEROED char head[PEER_MSG_RAFT_HEAD], heads[RAFT_MESSAGE_ENTRIES_MAX][PEER_MSG_ENTRY_HEAD];
    NOT_ZEROED struct str parts[PEER_MSG_PARTS_MAX];
    size_t count = 0;
    peer_msg_raft_head(head, m);
    parts[count++] = str_make(head, sizeof(head));
    for (uint32_t i = 0; i < m->entry_count; i++) {
        const struct raft_entry *e = m->entries[i];
        peer_msg_entry_head(heads[i], e);
        parts[count++] = str_make(heads[i], PEER_MSG_ENTRY_HEAD);
        if (e->size)
            parts[count++] = str_make(e->bytes, e->size);
    }
    s->o.transport.ops->send(s->o.transport.ctx, m->to, parts, count);
}

/* A leader's heartbeat, or a follower's response. It refers to index 0, where all logs agree, so it
 * is valid at any time and in any order. */
static struct raft_message heartbeat(const struct raft *r)
{
    if (r->role == RAFT_LEADER)
        return (struct raft_message){.kind = RAFT_APPEND, .term = r->hard.term};
    return (struct raft_message){
        .kind = RAFT_APPEND_REPLY, .to = r->leader, .term = r->hard.term, .ok = true};
}

/* A read needs to know only that this replica has not voted in a later term. That holds whether or
 * not the current term is on disk. */
static void answer_heartbeat(struct store *s, const struct raft_message *m)
{
    if (s->heartbeat_answered && m->read_round <= s->answered_round)
        return;
    struct raft_message response = heartbeat(&s->raft);
    response.read_round = m->read_round;
    transmit(s, &response);
    s->heartbeat_answered = true;
    s->answered_round = m->read_round;
}

static void hold(struct store *s, const struct raft_message *m)
{
    struct outgoing out = {.demand = s->demand, .to = m->to};
    peer_msg_raft_head(out.bytes, m);
    ASSERT(m->entry_count == 0 && s->outbox_count < s->outbox_capacity);
    const bool repeated =
        s->outbox_count && memcmp(&s->outbox[s->outbox_count - 1], &out, sizeof out) == 0;
    if (!repeated && s->outbox_count < OUTBOX_MAX)
        s->outbox[s->outbox_count++] = out;
}

void outbox_send(struct store *s, const struct raft_message *m)
{
    if (!s->o.transport.ops)
        return;
    if (m->kind == RAFT_SNAPSHOT) {
        stream_begin(s, m);
    } else if (m->early || s->durable_demand >= s->demand) {
        transmit(s, m);
    } else if (m->kind == RAFT_APPEND_REPLY && m->to == s->raft.leader) {
        struct raft_message rest = *m;
        rest.read_round = 0;
        answer_heartbeat(s, m);
        hold(s, &rest);
    } else {
        hold(s, m);
    }
}

void outbox_flush(struct store *s)
{
    size_t sent = 0;
    for (; sent < s->outbox_count && s->outbox[sent].demand <= s->durable_demand; sent++) {
        const struct str part = str_make(s->outbox[sent].bytes, PEER_MSG_RAFT_HEAD);
        s->o.transport.ops->send(s->o.transport.ctx, s->outbox[sent].to, &part, 1);
    }
    if (!sent)
        return;
    s->outbox_count -= sent;
    memmove(s->outbox, s->outbox + sent, s->outbox_count * sizeof(s->outbox[0]));
}

void outbox_tick(struct store *s)
{
    const struct raft *r = &s->raft;
    const struct raft_message m = heartbeat(r);
    struct keepalive_message next = {0};
    peer_msg_raft_head(next.bytes, &m);
    for (uint32_t i = 0; i < r->peer_count; i++)
        if (r->role == RAFT_LEADER || r->peers[i].id == r->leader)
            next.to[next.count++] = r->peers[i].id;
    keepalive_set(&s->keepalive, &next);
    s->heartbeat_answered = false;
}
