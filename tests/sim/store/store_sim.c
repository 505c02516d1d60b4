/*
 * Whole replicas of the store in one process under one seed: simulated clock, disks and network,
 * clients that put, delete, swap and read, and everything that can go wrong. First faults, then
 * none: then the cluster must come to rest. What was said is checked by history.h.
 *
 * One seed in four has the replicas' real links (store/peers/peers.h) between them, over a simulated network
 * of byte streams; the others have plain messages that arrive in order or not at all.
 *
 *   store_sim [seed=N] [seeds=N] [nodes=N] [seconds=N] [storm=0-6] [links=0/1] [trace=1]
 *               [outage=N] [slowdown=N]
 * Without arguments it is a test: some fixed seeds, or more with EXHAUSTIVE in the environment;
 * SEED and TRACE there replay one.
 */
#include "sim.h"

#include "lib/base/arena.h"
#include "lib/base/limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/log.h"

/* ---- time ---- */

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t awake(const struct node *n, int64_t at)
{
    return at < n->paused_to_ns ? n->paused_to_ns : at;
}

static int64_t next_ns(struct cluster *s)
{
    int64_t at = s->admin_due_ns;
    if (s->faults)
        at = least(at, s->fault_due_ns);
    for (int i = 0; i < s->node_count; i++) {
        struct node *n = &s->nodes[i];
        int64_t due_ns = least(n->wake_ns, s->streams ? streams_due(s->streams, i) : n->inbox_ns);
        at = least(at, n->store ? awake(n, due_ns) : n->up_at_ns);
        if (n->store && n->keepalive_ns < n->stalled_to_ns)
            at = least(at, n->keepalive_ns);
    }
    for (int i = 0; i < CLIENTS; i++)
        if (!s->clients[i].busy)
            at = least(at, s->clients[i].due_ns);
    return at > sim.now_ns ? at : sim.now_ns;
}

static void deliver(struct cluster *s, struct node *n)
{
    int64_t next_ns = INT64_MAX;
    for (int k = 0; k < s->node_count; k++) {
        struct pipe *p = &s->pipes[k][n->number];
        if (!p->first)
            continue;
        /* Some at a time, so that other things happen between them. */
        uint64_t count = p->first->due_ns <= sim.now_ns ? 1 + sim_below(8) : 0;
        while (n->store && p->first && p->first->due_ns <= sim.now_ns && count--) {
            struct message *m = p->first;
            p->first = m->next;
            if (!p->first)
                p->last = NULL;
            int rc = store_receive(n->store, m->from, str_make(m->bytes, m->size));
            if (rc)
                fail(s, "node %d refuses a message of kind %d: %d", n->number, m->bytes[0], rc);
            free(m);
            n->wake_ns = sim.now_ns;
        }
        if (p->first)
            next_ns = least(next_ns, p->first->due_ns);
    }
    n->inbox_ns = next_ns;
}

static void nodes_act(struct cluster *s)
{
    int first = (int)sim_below((uint64_t)s->node_count);
    for (int i = 0; i < s->node_count && !s->failure[0]; i++) {
        struct node *n = &s->nodes[(first + i) % s->node_count];
        if (!n->store && n->up_at_ns <= sim.now_ns)
            node_open(n);
        if (n->store && n->keepalive_ns < n->stalled_to_ns && n->keepalive_ns <= sim.now_ns) {
            keepalive_poll(&n->store->keepalive);
            n->keepalive_ns = sim.now_ns + KEEPALIVE_PERIOD_MS * MS;
        }
        if (!n->store || n->paused_to_ns > sim.now_ns)
            continue;
        if (n->inbox_ns <= sim.now_ns)
            deliver(s, n);
        if (s->streams && streams_due(s->streams, n->number) <= sim.now_ns)
            n->wake_ns = sim.now_ns;
        for (int turns = 0; n->store && n->wake_ns <= sim.now_ns && n->paused_to_ns <= sim.now_ns &&
                            turns < 100; turns++)
            node_turn(n);
    }
}

void advance(struct cluster *s)
{
    sim.now_ns = next_ns(s);
    nodes_act(s);
    for (int i = 0; i < CLIENTS; i++)
        if (!s->clients[i].busy && s->clients[i].due_ns <= sim.now_ns)
            client_act(&s->clients[i]);
    if (s->admin_due_ns <= sim.now_ns)
        admin_act(s);
    if (s->faults && s->fault_due_ns <= sim.now_ns)
        fault(s);
}

/* ---- the end ---- */

static bool same_value(void *ctx, struct store_value *v)
{
    struct store *other = ctx;
    struct store_value *o = store_get(other, store_value_key(v));
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_OBJECT_BYTES);
    return o && o->mod_revision == v->mod_revision && o->version == v->version &&
           o->create_revision == v->create_revision &&
           str_eq(store_value_text(o, &a), store_value_text(v, &a));
}

static bool at_rest(struct cluster *s, struct node **ret_leader)
{
    struct node *leader = leader_of(s);
    *ret_leader = leader;
    if (!leader || !all_well(s))
        return false;
    for (int i = 0; i < CLIENTS; i++)
        if (s->clients[i].busy)
            return false;
    for (int i = 0; i < s->node_count; i++)
        if (store_revision(s->nodes[i].store) != store_revision(leader->store))
            return false;
    return true;
}

static void report(struct cluster *s)
{
    for (int i = 0; sim.trace && i < s->node_count; i++) {
        const struct store *o = s->nodes[i].store;
        if (!o)
            continue;
        const struct raft *r = &o->raft;
        printf("node %d: id %llx, role %d, term %llu, vote %llx, leader %llx, last %llu (term %llu), "
               "commit %llu, applied %llu, durable %llu, ticks %u of %u, members at %llu:",
               i, (unsigned long long)r->id, (int)r->role, (unsigned long long)r->hard.term,
               (unsigned long long)r->hard.vote, (unsigned long long)r->leader,
               (unsigned long long)raft_last_index(r),
               (unsigned long long)raft_term_at(r, raft_last_index(r)), (unsigned long long)r->commit,
               (unsigned long long)o->applied, (unsigned long long)r->persisted, r->ticks,
               r->timeout_ticks, (unsigned long long)r->members_index);
        for (uint32_t k = 0; k < r->members.count; k++)
            printf(" %llx%s", (unsigned long long)r->members.at[k].id,
                   r->members.at[k].learner ? "?" : "");
        printf("\n");
    }
}

static void compare_states(struct cluster *s, struct node *leader)
{
    struct store_snapshot *snap;
    struct store_stats a, b;
    if (store_snapshot_take(leader->store, &snap))
        return;
    store_stats(leader->store, &a);
    for (int i = 0; i < s->node_count; i++) {
        struct same {
            struct store *store;
        };
        store_stats(s->nodes[i].store, &b);
        bool same = a.keys == b.keys &&
                    memcmp(store_members(s->nodes[i].store), store_members(leader->store),
                           sizeof(struct raft_members)) == 0;
        for (int k = 0; k < HISTORY_KEYS; k++) {
            char text[8];
            key_text(k, text);
            struct store_value *v = store_get(leader->store, str_of(text));
            same = same && (!v || same_value(s->nodes[i].store, v));
        }
        if (!same)
            fail(s, "nodes %d and %d differ at revision %lld", leader->number, i,
                 (long long)store_revision(leader->store));
    }
    store_snapshot_release(snap);
}

static void settle(struct cluster *s)
{
    struct node *leader;
    int64_t until = sim.now_ns + 60 * SECOND;
    heal(s);
    s->calm_ns = sim.now_ns + 4 * SECOND;
    while (!s->failure[0] && sim.now_ns < until) {
        advance(s);
        /* Clients go on for a while, then fall silent, so that all can be equal. */
        if (sim.now_ns > until - 40 * SECOND)
            for (int i = 0; i < CLIENTS; i++)
                if (!s->clients[i].busy)
                    s->clients[i].due_ns = INT64_MAX;
        if (sim.now_ns > until - 38 * SECOND && at_rest(s, &leader))
            break;
    }
    if (s->failure[0])
        return;
    if (!at_rest(s, &leader)) {
        fail(s, "no rest within 60 s without faults (leader %d)", leader ? leader->number : NONE);
        return;
    }
    compare_states(s, leader);
    const char *why = history_check(s->history, store_revision(leader->store));
    if (why)
        fail(s, "%s", why);
}

static void sim_begin(struct cluster *s, uint64_t seed, int nodes, bool links)
{
    s->seed = seed;
    s->node_count = nodes;
    s->history = history_new();
    sim.now_ns = 0;
    sim_seed(seed);
    s->streams = links ? streams_new(seed, &sim.now_ns) : NULL;
    for (int i = 0; i < nodes; i++) {
        struct node *n = &s->nodes[i];
        *n = (struct node){.sim = s, .number = i, .joins = i > 0, .told_revision = 1, .inbox_ns = INT64_MAX,
                           .disk = sim_disk_new(prng_next(&sim.choices))};
        if (loop_new((struct poll){&sim_clock_ops, n}, &n->loop))
            abort();
    }
    for (int i = 0; i < CLIENTS; i++)
        s->clients[i] = (struct client){.sim = s};
}

static void sim_end(struct cluster *s)
{
    s->faults = false;
    for (int i = 0; i < s->node_count; i++) {
        store_close(s->nodes[i].store);
        if (s->nodes[i].store)
            peers_free(s->nodes[i].peers);
        for (int k = 0; k < s->node_count; k++)
            pipe_clear(&s->pipes[i][k]);
        loop_free(s->nodes[i].loop);
        sim_disk_free(s->nodes[i].disk);
    }
    if (s->streams)
        streams_free(s->streams);
    history_free(s->history);
}

struct options {
    int nodes, seconds, storm, links; /* nodes 0, the others -1: by the seed */
    bool trace;
    enum outage outage; /* before the random faults; 0: none */
    enum slowdown slowdown; /* likewise */
};

static bool one_seed(uint64_t seed, const struct options *o)
{
    struct cluster *s = calloc(1, sizeof(*s));
    bool links = o->links < 0 ? seed % 4 == 3 : o->links > 0;
    sim.trace = o->trace;
    log_init("replica", 1, o->trace ? LOG_INFO : 0);
    struct timespec from, to;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &from); /* what else the machine does is no matter */
    s->calm_ns = INT64_MAX;
    s->election_timeout_ms = o->slowdown == PAUSES ? PAUSES_TIMEOUT_MS : 0;
    s->quota_bytes = o->slowdown >= BURST ? 4 * QUEUE_MAX_BYTES : 0;
    sim_begin(s, seed, o->nodes ? o->nodes : (int[]){3, 3, 5, 3, 5, 7}[seed % 6], links);
    /* The cluster forms, then everything goes wrong. */
    while (!s->failure[0] && sim.now_ns < 20 * SECOND && !all_well(s))
        advance(s);
    if (!all_well(s))
        fail(s, "no cluster within 20 s");
    if (o->outage && !s->failure[0])
        failover(s, o->outage);
    if (o->slowdown && !s->failure[0])
        slow_down(s, o->slowdown);
    const bool may_delay = !links && s->node_count >= 3 && !o->outage && !o->slowdown && !s->failure[0];
    if (may_delay && seed % 12 == 0)
        delay_commands(s);
    if (may_delay && seed % 12 == 9)
        delay_responses(s);
    s->faults = true;
    s->storm = o->storm < 0 ? (int)sim_below(5) : o->storm;
    s->fault_due_ns = sim.now_ns;
    int64_t until = sim.now_ns + o->seconds * SECOND;
    while (!s->failure[0] && sim.now_ns < until)
        advance(s);
    if (!s->failure[0])
        settle(s);
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &to);
    double real = (double)(to.tv_sec - from.tv_sec) + (double)(to.tv_nsec - from.tv_nsec) / 1e9;
    printf("seed %llu: %d nodes%s, %.1f s, %.0f times real time, %zu done, %zu unknown, %llu messages, "
           "%llu crashes, %llu wiped, %llu flipped, %llu repaired\n",
           (unsigned long long)seed, s->node_count, links ? " with links" : "", (double)sim.now_ns / 1e9,
           (double)sim.now_ns / 1e9 / real, history_count(s->history, HISTORY_DONE),
           history_count(s->history, HISTORY_UNKNOWN), (unsigned long long)s->messages,
           (unsigned long long)s->crashes, (unsigned long long)s->wiped,
           (unsigned long long)s->flipped, (unsigned long long)s->repaired);
    bool ok = !s->failure[0];
    if (!ok)
        report(s);
    if (!ok)
        printf("FAILED after %.3f s: %s\nreplay: make check-sim SEED=%llu%s\n",
               (double)sim.now_ns / 1e9, s->failure, (unsigned long long)seed, o->trace ? "" : " TRACE=1");
    fflush(stdout);
    sim_end(s);
    free(s);
    return ok;
}

enum { TEST_SECONDS = 60, FIXED_SEEDS = 12, SAMPLE_SEEDS = 4 };

static bool seeds(uint64_t first, uint64_t count, const struct options *o)
{
    for (uint64_t i = 0; i < count; i++)
        if (!one_seed(first + i, o))
            return false;
    return true;
}

static int as_test(void)
{
    const char *given = getenv("SEED");
    struct options o = {0, TEST_SECONDS, -1, -1, getenv("TRACE") && *getenv("TRACE"), 0, 0};
    if (given && *given)
        return !seeds(strtoull(given, NULL, 10), 1, &o);
    const bool all = getenv("EXHAUSTIVE");
    /* The last seeds include those that delay commands and responses. */
    const uint64_t count = all ? FIXED_SEEDS : SAMPLE_SEEDS;
    bool fixed = seeds(FIXED_SEEDS + 1 - count, count, &o);
    printf("%s 1 - fixed seeds: nothing acknowledged is lost and all replicas agree\n",
           fixed ? "ok" : "not ok");
    bool brief = true;
    for (enum outage outage = LEADER_KILLED; outage < OUTAGES_END; outage++)
        brief &= seeds(outage, all ? 2 : 1, &(struct options){.nodes = 3, .links = 1, .outage = outage});
    printf("%s 2 - writes resume within 5 s of a member's failure\n", brief ? "ok" : "not ok");
    bool steady = true;
    for (enum slowdown slowdown = SLOW_DISKS; slowdown < SLOWDOWNS_END; slowdown++)
        steady &= seeds(slowdown, all && slowdown < BURST ? 2 : 1, &(struct options){.nodes = 3, .links = slowdown != BACKLOG && slowdown != BURST, .slowdown = slowdown});
    printf("%s 3 - slow disks, slow links and long steps cause no election and no error\n", steady ? "ok" : "not ok");
    return !fixed || !brief || !steady;
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (argc == 1)
        return as_test();
    struct options o = {.nodes = (int)sim_option(argv, "nodes", 0),
                        .seconds = (int)sim_option(argv, "seconds", TEST_SECONDS),
                        .storm = (int)sim_option(argv, "storm", (uint64_t)-1),
                        .links = (int)sim_option(argv, "links", (uint64_t)-1),
                        .outage = (enum outage)sim_option(argv, "outage", 0),
                        .slowdown = (enum slowdown)sim_option(argv, "slowdown", 0),
                        .trace = sim_option(argv, "trace", 0)};
    return !seeds(sim_option(argv, "seed", 1), sim_option(argv, "seeds", 1), &o);
}
