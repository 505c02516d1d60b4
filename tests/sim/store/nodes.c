/* Replicas with simulated clocks, disks and a network: in order between two nodes, or lost. */
#include "sim.h"

#include "lib/base/arena.h"
#include "lib/base/limits.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/store/peers/peer_link.h"

int64_t draw_due(int64_t within_ns)
{
    return sim.now_ns + GRID * (int64_t)(1 + sim_below((uint64_t)(within_ns / GRID)));
}

int64_t stamp(struct cluster *s)
{
    s->stamp_ns = sim.now_ns > s->stamp_ns ? sim.now_ns : s->stamp_ns + 1;
    return s->stamp_ns;
}

void fail(struct cluster *s, const char *format, ...)
{
    va_list args;
    if (s->failure[0])
        return;
    va_start(args, format);
    vsnprintf(s->failure, sizeof(s->failure), format, args);
    va_end(args);
    sim_trace("FAILED: %s", s->failure);
}

/* ---- clock ---- */

static int64_t clock_ns(void *ctx)
{
    (void)ctx;
    return sim.now_ns;
}

static int clock_set(void *ctx, int fd, unsigned events, void *tag)
{
    struct node *n = ctx;
    return n->sim->streams ? streams_set(n->sim->streams, n->number, fd, events, tag) : 0;
}

static int clock_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct node *n = ctx;
    int count = n->sim->streams ? streams_ready(n->sim->streams, n->number, ret_events, max) : 0;
    n->wake_ns = count ? sim.now_ns : timeout_ms < 0 ? INT64_MAX : sim.now_ns + timeout_ms * MS;
    return count;
}

static void clock_close(void *ctx)
{
    (void)ctx;
}

const struct poll_ops sim_clock_ops = {clock_ns, clock_ns, clock_set, clock_wait, clock_close};

/* ---- network ---- */

struct node *node_of(struct cluster *s, uint64_t id)
{
    for (int i = 0; i < s->node_count; i++)
        if (s->nodes[i].id == id)
            return &s->nodes[i];
    return NULL;
}

static void net_send(void *ctx, uint64_t to, const struct str *parts, size_t count)
{
    struct node *n = ctx;
    struct cluster *s = n->sim;
    struct node *target = node_of(s, to);
    if (!target || target == n)
        return;
    struct pipe *p = &s->pipes[n->number][target->number];
    if (p->cut || (s->lossy && sim_chance(20)))
        return;
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += parts[i].n;
    if (size > STORE_MESSAGE_MAX)
        fail(s, "a message of %zu bytes", size);
    struct message *m = malloc(sizeof(*m) + size);
    *m = (struct message){.from = n->id, .to = target->number, .size = size};
    size = 0;
    for (size_t i = 0; i < count; i++) {
        memcpy(m->bytes + size, parts[i].p, parts[i].n);
        size += parts[i].n;
    }
    int64_t delay = !s->lossy ? 2 * MS : sim_chance(40) ? 1500 * MS : 60 * MS;
    m->due_ns = draw_due(delay);
    if (m->due_ns < p->last_due_ns)
        m->due_ns = p->last_due_ns;
    p->last_due_ns = m->due_ns;
    if (m->due_ns < target->inbox_ns)
        target->inbox_ns = m->due_ns;
    if (p->last)
        p->last->next = m;
    else
        p->first = m;
    p->last = m;
    s->messages++;
}

static void net_members(void *ctx, const struct raft_members *members)
{
    struct node *n = ctx;
    sim_trace("node %d: %u members", n->number, members->count);
    n->told_members = *members;
}

/* A real transport connects only the members that it was told of. */
static void check_members_told(struct node *n)
{
    const struct raft_members *members = store_members(n->store);
    bool same = n->told_members.count == members->count;
    for (uint32_t i = 0; same && i < members->count; i++)
        same = raft_members_find(&n->told_members, members->at[i].id) != NULL;
    if (!same)
        fail(n->sim, "node %d: its transport was not told of its %u members", n->number, members->count);
}

static void net_send_now(void *ctx, uint64_t to, struct str message)
{
    net_send(ctx, to, &message, 1);
}

static const struct store_transport_ops net_ops = {net_send, net_members, NULL, net_send_now};

void net_cut(struct cluster *s, int from, int to, bool cut)
{
    s->pipes[from][to].cut = cut;
    if (cut)
        pipe_clear(&s->pipes[from][to]);
    if (s->streams)
        streams_cut(s->streams, from, to, cut);
}

void node_address(int number, char ret_text[NET_ADDR_TEXT])
{
    struct net_addr at = streams_address(number, PEERS_PORT);
    net_addr_format(&at, true, ret_text);
}

void pipe_clear(struct pipe *p)
{
    while (p->first) {
        struct message *m = p->first;
        p->first = m->next;
        free(m);
    }
    p->last = NULL;
}

/* What it has sent may still arrive, or not; what was sent to it does not. */
static void pipes_break(struct cluster *s, int node)
{
    for (int i = 0; i < s->node_count; i++) {
        pipe_clear(&s->pipes[i][node]);
        if (sim_chance(2))
            pipe_clear(&s->pipes[node][i]);
        struct node *n = &s->nodes[i];
        if (i != node && n->store && !n->peers && sim.now_ns >= n->paused_to_ns && sim_chance(2)) {
            store_lost(n->store, s->nodes[node].id);
            n->wake_ns = sim.now_ns;
        }
    }
}

/* ---- nodes ---- */

static int key_of(struct str key)
{
    return key.p[key.n - 1] - '0';
}

uint64_t number_of(struct store_value *v)
{
    struct arena a CLEANUP_ARENA;
    uint64_t number = 0;
    arena_init(&a, LIMIT_OBJECT_BYTES);
    if (v)
        memcpy(&number, store_value_text(v, &a).p, 8);
    return number;
}

static void on_event(void *ctx, const struct store_event *e)
{
    struct node *n = ctx;
    const char *why;
    if (e->revision != n->told_revision + 1)
        fail(n->sim, "node %d: its watch told revision %lld after %lld", n->number,
             (long long)e->revision, (long long)n->told_revision);
    n->told_revision = e->revision;
    int key = key_of(store_value_key(e->value ? e->value : e->previous));
    if (!history_event(n->sim->history, n->number, e->revision, key, number_of(e->value), &why))
        fail(n->sim, "%s", why);
}

static void on_fatal(void *ctx, const char *message)
{
    struct node *n = ctx;
    n->fatal = true;
    snprintf(n->fatal_text, sizeof(n->fatal_text), "%s", message);
    sim_trace("node %d: %s", n->number, message);
}

static void on_leading(void *ctx, bool leading)
{
    struct node *n = ctx;
    sim_trace("node %d: leads: %d", n->number, leading);
}

static void on_late_event(void *ctx, const struct store_event *e)
{
    struct node *n = ctx;
    if (e->revision != n->late_told + 1)
        fail(n->sim, "node %d: a watch told revision %lld after %lld", n->number,
             (long long)e->revision, (long long)n->late_told);
    n->late_told = e->revision;
}

/* A watch that begins in the past, in place of the one before it. */
static void watch_late(struct node *n)
{
    struct cluster *s = n->sim;
    if (!n->store || n->fresh || n->fatal)
        return;
    if (n->late)
        store_watch_free(n->late);
    int64_t first = store_compacted(n->store), last = store_revision(n->store);
    first = first > 1 ? first : 1; /* revision 1 is the empty store */
    n->late = NULL;
    n->late_told = first + (int64_t)sim_below((uint64_t)(last - first + 1));
    if (store_watch_new(n->store, STR(""), n->late_told, on_late_event, n, &n->late))
        fail(s, "node %d: no watch after %lld of [%lld, %lld]", n->number, (long long)n->late_told,
             (long long)first, (long long)last);
    n->wake_ns = sim.now_ns;
}

static void watch_begin(struct node *n)
{
    int64_t after = n->told_revision;
    if (after < store_compacted(n->store) || after > store_revision(n->store))
        after = store_revision(n->store);
    n->told_revision = after;
    if (store_watch_new(n->store, STR(""), after, on_event, n, &n->watch))
        fail(n->sim, "node %d: no watch after %lld", n->number, (long long)after);
}

/* Its disk was damaged: its promises stand, and what it lost it knows to have lost. */
static void check_damage(struct node *n)
{
    struct cluster *s = n->sim;
    struct raft_hard now = n->store->worker.hard.hard;
    n->flipped = false;
    n->suspect = store_damaged(n->store);
    s->repaired += n->suspect;
    if (now.term < n->promised.term || (now.term == n->promised.term && n->promised.vote &&
                                        now.vote != n->promised.vote))
        fail(s, "node %d: a changed bit made it forget term %llu or its vote", n->number,
             (unsigned long long)n->promised.term);
    if (n->store->raft.persisted < n->persisted && !n->suspect)
        fail(s, "node %d: has entries up to %llu, had confirmed %llu, and does not know it", n->number,
             (unsigned long long)n->store->raft.persisted, (unsigned long long)n->persisted);
}

static void on_damaged(void *ctx, const char *message)
{
    struct node *n = ctx;
    sim_trace("node %d: damaged: %s", n->number, message);
    if (!n->flipped && !n->suspect)
        fail(n->sim, "node %d takes a sound disk for a damaged one: %s", n->number, message);
}

/* The real transport: members are connected, greeted and named as those of real nodes are. */
static void peers_begin(struct node *n, const char *address)
{
    char name[PEER_TLS_NAME];
    struct err err = {0};
    peer_link_name(n->id, name);
    streams_power(n->sim->streams, n->number, true);
    if (peers_start(n->peers, n->store, address, streams_listen(n->sim->streams, n->number, PEERS_PORT)) ||
        peers_identity(n->peers, str_of(name), str_of(name), STR("the cluster's"), &err))
        fail(n->sim, "node %d: its links do not begin: %s", n->number, err.text);
}

void node_open(struct node *n)
{
    struct cluster *s = n->sim;
    struct err err = {0};
    char address[NET_ADDR_TEXT];
    node_address(n->number, address);
    n->peers = NULL;
    if (s->streams && peers_new(n->loop, streams_net(s->streams, n->number), &n->peers))
        abort();
    struct store_options o = {
        .disk = sim_disk_port(n->disk),
        .loop = n->loop,
        .on_fatal = on_fatal,
        .on_damaged = on_damaged,
        .ctx = n,
        .history_revisions = 64,
        .snapshot_after_bytes = s->quota_bytes ? 0 : 24 * 1024,
        .segment_bytes = s->quota_bytes ? 0 : 32 * 1024,
        .min_free_bytes = 1,
        .quota_bytes = s->quota_bytes,
        /* Replicas pack all values, some or none, and differently after a restart. */
        .packing = {"/k/", (uint64_t)(n->number + n->opened) % 3 * 1000},
        .seed = prng_next(&sim.choices),
        .transport = n->peers ? peers_transport(n->peers) : (struct store_transport){&net_ops, n},
        .address = address,
        .join = n->joins,
        .election_timeout_ms = s->election_timeout_ms,
        .on_leading = on_leading,
        .synchronous = true,
    };
    n->fatal = false;
    n->told_members.count = 0;
    n->opened++;
    int rc = store_open(&o, &n->store, &err);
    if (rc) {
        n->store = NULL;
        peers_free(n->peers);
        n->up_at_ns = sim.now_ns + 100 * MS;
        /* Faults planted before strike while it opens, too. */
        if (!sim_disk_dead(n->disk) && !(rc == -E_IO && s->faults) &&
            !(rc == -E_NO_SPACE && n->full))
            fail(s, "node %d does not open: %s", n->number, err.text);
        sim_disk_fail_sync(n->disk, 0);
        sim_disk_fail_write(n->disk, 0);
        sim_disk_die_at(n->disk, 0);
        sim_disk_crash(n->disk);
        return;
    }
    n->id = store_id(n->store);
    if (store_removed(n->store)) { /* its id never comes back */
        node_wipe(n);
        return;
    }
    if (n->peers)
        peers_begin(n, address);
    if (n->flipped)
        check_damage(n);
    n->wake_ns = sim.now_ns;
    n->read_floor = 0;
    if (s->faults && sim_chance(12)) /* the power goes again */
        sim_disk_die_at(n->disk, 1 + sim_below(4));
    sim_trace("node %d opens: id %llx, revision %lld", n->number, (unsigned long long)n->id,
          (long long)store_revision(n->store));
    /* A joining one has nothing to watch until it has been given the state. */
    n->watch = n->late = NULL;
    n->fresh = (n->joins || n->suspect) && store_revision(n->store) == 1;
    if (!n->fresh)
        watch_begin(n);
}

/* Power, or only the process: what was not synced is then still in the machine's cache. */
void node_down(struct node *n, bool power)
{
    struct cluster *s = n->sim;
    if (!n->store)
        return;
    sim_trace("node %d: down%s", n->number, power ? ", power cut" : "");
    s->crashes++;
    n->promised = n->store->worker.hard.hard;
    n->persisted = n->store->raft.persisted;
    if (power)
        sim_disk_die_at(n->disk, 1);
    if (power && s->streams)
        streams_power(s->streams, n->number, false);
    store_close(n->store);
    peers_free(n->peers);
    n->store = NULL;
    sim_disk_die_at(n->disk, 0);
    sim_disk_fail_sync(n->disk, 0);
    sim_disk_fail_write(n->disk, 0);
    if (power)
        sim_disk_crash(n->disk);
    sim_disk_revive(n->disk);
    pipes_break(s, n->number);
    bool soon = !power && sim_chance(2);
    n->up_at_ns = sim.now_ns + (int64_t)sim_below(soon ? 10 * MS : (3 * SECOND) >> s->storm) + MS;
    n->paused_to_ns = n->stalled_to_ns = 0;
}

void node_wipe(struct node *n)
{
    sim_trace("node %d: wiped", n->number);
    node_down(n, true);
    sim_disk_free(n->disk);
    n->disk = sim_disk_new(prng_next(&sim.choices));
    n->full = n->flipped = n->suspect = n->sim->settled = false;
    n->id = 0;
    n->joins = true;
    n->told_revision = 1;
    n->sim->wiped++;
}

void node_stall(struct node *n, int64_t duration_ns)
{
    sim_trace("node %d: a step of %lld ms", n->number, duration_ns / MS);
    n->paused_to_ns = n->stalled_to_ns = sim.now_ns + duration_ns;
    n->keepalive_ns = draw_due(KEEPALIVE_PERIOD_MS * MS);
}

/* A new leader has the votes of a quorum. Voters that are down or in a later term may have given theirs. */
static void check_elected(struct node *n)
{
    const struct raft *r = &n->store->raft;
    unsigned voters = 0, votes = 0;
    if (r->role != RAFT_LEADER || n->elected_term == r->hard.term)
        return;
    n->elected_term = r->hard.term;
    for (const struct raft_member *m = r->members.at; m < r->members.at + r->members.count; m++) {
        const struct node *voter = node_of(n->sim, m->id);
        const struct raft_hard *h = voter && voter->store ? &voter->store->raft.hard : NULL;
        voters += !m->learner;
        votes += !m->learner && (!h || h->term > r->hard.term || (h->term == r->hard.term && h->vote == r->id));
    }
    if (votes <= voters / 2)
        fail(n->sim, "node %d leads term %llu with %u of %u votes", n->number, (unsigned long long)r->hard.term, votes, voters);
}

void node_turn(struct node *n)
{
    n->wake_ns = INT64_MAX;
    if (loop_turn(n->loop, -1))
        fail(n->sim, "node %d: its loop failed", n->number);
    if (n->fatal || sim_disk_dead(n->disk)) {
        node_down(n, sim_disk_dead(n->disk) && sim_chance(2)); /* or it was killed */
        return;
    }
    check_elected(n);
    if (!n->peers)
        check_members_told(n);
    if (n->suspect && !store_damaged(n->store)) {
        sim_trace("node %d: is whole again", n->number);
        n->suspect = false;
    }
    if (n->fresh && store_revision(n->store) > 1) {
        n->fresh = false;
        n->told_revision = store_revision(n->store);
        watch_begin(n);
    }
    if (sim_chance(200))
        watch_late(n);
    if (n->slow_ns)
        n->paused_to_ns = sim.now_ns + (int64_t)sim_below((uint64_t)n->slow_ns);
}
