/* How long writes stop when one of three members fails, in simulated time. */
#include "sim.h"

/* Five election timeouts: the leader steps down, and votes may be split. */
#define PAUSE_MAX_NS (5 * SECOND)
#define FOREVER_NS   (3600 * SECOND)

/* Clients are at member a, which stays healthy. */
static void cause(enum outage outage, struct node *leader, const struct node *a, struct node *b)
{
    struct cluster *s = leader->sim;
    const bool deaf = outage == LEADER_ISOLATED || outage == LEADER_CANNOT_RECEIVE;
    const bool mute = outage == LEADER_ISOLATED || outage == LEADER_CANNOT_SEND;
    net_cut(s, a->number, leader->number, deaf);
    net_cut(s, b->number, leader->number, deaf || outage == ONE_LINK_CUT);
    net_cut(s, leader->number, a->number, mute);
    net_cut(s, leader->number, b->number, mute || outage == ONE_LINK_CUT);
    if (outage == LEADER_KILLED || outage == LEADER_LOSES_POWER) {
        node_down(leader, outage == LEADER_LOSES_POWER);
        leader->up_at_ns = sim.now_ns + 2 * PAUSE_MAX_NS;
    } else if (outage == LEADER_PAUSED) {
        leader->paused_to_ns = sim.now_ns + 2 * PAUSE_MAX_NS;
    } else if (outage == LEADER_LOOP_STUCK) {
        node_stall(leader, FOREVER_NS);
    } else if (outage == LEADER_DISK_STUCK || outage == FOLLOWER_DISK_STUCK) {
        sim_disk_latency(outage == LEADER_DISK_STUCK ? leader->disk : b->disk, &sim.now_ns,
                         FOREVER_NS);
    } else if (outage == FOLLOWER_DISK_FULL) {
        b->full = true;
        sim_disk_capacity(b->disk, sim_disk_used(b->disk) + 1);
    }
}

/* Runs for that long, and returns the longest time without a new revision at the clients' node. */
static int64_t longest_pause(struct cluster *s, int64_t duration_ns)
{
    int64_t longest_ns = 0, written_ns = sim.now_ns;
    for (const int64_t end_ns = sim.now_ns + duration_ns; !s->failure[0] && sim.now_ns < end_ns;) {
        const int64_t revision = s->clients_at->told_revision;
        advance(s);
        if (sim.now_ns - written_ns > longest_ns)
            longest_ns = sim.now_ns - written_ns;
        if (s->clients_at->told_revision != revision)
            written_ns = sim.now_ns;
    }
    return longest_ns;
}

void failover(struct cluster *s, enum outage outage)
{
    struct node *leader = leader_of(s);
    s->clients_at = &s->nodes[(leader->number + 1) % 3];
    longest_pause(s, SECOND); /* requests at the other members end */
    cause(outage, leader, s->clients_at, &s->nodes[(leader->number + 2) % 3]);
    const int64_t pause_ns = longest_pause(s, 2 * PAUSE_MAX_NS + 2 * SECOND);
    sim_trace("longest pause: %lld ms", pause_ns / MS);
    if (pause_ns > PAUSE_MAX_NS + (outage == LEADER_LOOP_STUCK ? SECOND : 0))
        fail(s, "no write for %lld ms with outage=%d nodes=3 links=1", pause_ns / MS, outage);
    if (outage == LEADER_DISK_STUCK && (!leader_of(s) || store_leading(leader->store)))
        fail(s, "a leader whose disk is stuck was not replaced");
    s->clients_at = NULL;
}

void delay_responses(struct cluster *s)
{
    struct node *leader = leader_of(s);
    s->clients_at = &s->nodes[(leader->number + 1) % s->node_count];
    longest_pause(s, SECOND);
    const int64_t wake_ns = sim.now_ns + PAUSE_MAX_NS;
    for (int i = 0; i < s->node_count; i++)
        s->pipes[i][leader->number].last_due_ns = wake_ns;
    longest_pause(s, 300 * MS);
    leader->paused_to_ns = wake_ns;
    longest_pause(s, wake_ns - 200 * MS - sim.now_ns);
    for (int i = 0; i < s->node_count; i++) {
        struct pipe *p = &s->pipes[i][leader->number];
        for (struct message *m = p->first; m; m = m->next)
            m->due_ns = p->last_due_ns += GRID;
    }
    s->clients_at = leader;
    longest_pause(s, SECOND);
    s->clients_at = NULL;
}

static void transfer(struct node *from, const struct node *to)
{
    struct cluster *s = from->sim;
    const int rc = store_transfer(from->store, to->id);
    from->wake_ns = sim.now_ns;
    longest_pause(s, 200 * MS);
    if (rc || leader_of(s) != to)
        fail(s, "node %d does not hand over to node %d: %d", from->number, to->number, rc);
}

void delay_commands(struct cluster *s)
{
    struct node *leader = leader_of(s), *other = &s->nodes[(leader->number + 2) % s->node_count];
    s->clients_at = &s->nodes[(leader->number + 1) % s->node_count];
    longest_pause(s, SECOND);
    s->pipes[s->clients_at->number][leader->number].last_due_ns = sim.now_ns + SECOND;
    longest_pause(s, 100 * MS);
    transfer(leader, other);
    transfer(other, leader);
    longest_pause(s, SECOND);
    s->clients_at = NULL;
}
