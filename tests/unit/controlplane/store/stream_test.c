/*
 * The whole state on its way to a replica that is too far behind for the log, and everything that can
 * fail once meanwhile: each operation of its disk, each allocation, each byte. In the end it has the
 * state, or says that it has not.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/mem.h"
#include "lib/loop/loop.h"
#include "sim_disk.h"
#include "controlplane/store/peers/peer_msg.h"
#include "controlplane/store/reopen.h"
#include "controlplane/store/replica_status.h"
#include "controlplane/store/store_int.h"

enum { VALUES = 36, VALUE_BYTES = 8 * 1024 }; /* more than one chunk */
enum { AGE_STEPS = 400 };                     /* after which applied entries are old */
#define MS 1000000ll

struct pair;

struct side {
    struct pair *pair;
    struct sim_disk *disk;
    struct loop *loop;
    struct store *store;
    char fatal[512];
    int reopens;
    bool refused; /* a message */
    uint32_t told; /* members, to its transport */
};

struct message {
    struct message *next;
    int to;
    size_t size;
    char bytes[];
};

struct pair {
    int64_t now_ns;
    struct side at[2]; /* the founder, and who joins */
    struct message *first, **last;
    size_t chunk_bytes; /* sent so far */
    size_t flip_at;     /* the byte of them to change, from 1 on; 0: none */
    size_t rate, sent;  /* bytes that the wire carries in a step (0: all), and has of its first message */
};

/* ---- a clock and a wire ---- */

static int64_t clock_ns(void *ctx)
{
    return ((struct pair *)ctx)->now_ns;
}

static int clock_set(void *ctx, int fd, unsigned events, void *tag)
{
    (void)ctx, (void)fd, (void)events, (void)tag;
    return 0;
}

static int clock_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    (void)ctx, (void)timeout_ms, (void)ret_events, (void)max;
    return 0;
}

static void clock_close(void *ctx)
{
    (void)ctx;
}

static const struct poll_ops clock_ops = {clock_ns, clock_ns, clock_set, clock_wait, clock_close};

static void wire_send(void *ctx, uint64_t to, const struct str *parts, size_t count)
{
    struct side *from = ctx;
    struct pair *p = from->pair;
    size_t size = 0;
    (void)to;
    for (size_t i = 0; i < count; i++)
        size += parts[i].n;
    struct message *m = malloc(sizeof *m + size);
    *m = (struct message){.to = from == &p->at[0], .size = size};
    size = 0;
    for (size_t i = 0; i < count; i++) {
        memcpy(m->bytes + size, parts[i].p, parts[i].n);
        size += parts[i].n;
    }
    if (m->bytes[0] == PEER_MSG_CHUNK) {
        if (p->flip_at > p->chunk_bytes && p->flip_at <= p->chunk_bytes + size)
            m->bytes[p->flip_at - p->chunk_bytes - 1] ^= (char)(1 << p->flip_at % 8);
        p->chunk_bytes += size;
    }
    *p->last = m;
    p->last = &m->next;
}

static size_t wire_backlog(void *ctx, uint64_t to)
{
    const struct pair *p = ((struct side *)ctx)->pair;
    size_t bytes = 0;
    (void)to;
    for (const struct message *m = p->first; m; m = m->next)
        bytes += m->size;
    return bytes - p->sent;
}

static void wire_members(void *ctx, const struct raft_members *members)
{
    ((struct side *)ctx)->told = members->count;
}

static void on_fatal(void *ctx, const char *message)
{
    struct side *r = ctx;
    snprintf(r->fatal, sizeof r->fatal, "%s", message);
}

/* ---- the pair ---- */

static int side_open(struct side *r)
{
    static const struct store_transport_ops ops = {wire_send, wire_members, wire_backlog, NULL};
    bool joins = r == &r->pair->at[1];
    struct err err = {0};
    struct store_options o = {.disk = sim_disk_port(r->disk),
                              .loop = r->loop,
                              .on_fatal = on_fatal,
                              .ctx = r,
                              .snapshot_after_bytes = 64 * 1024,
                              .segment_bytes = 64 * 1024,
                              .min_free_bytes = 1,
                              .history_age_ms = AGE_STEPS * 10,
                              .seed = joins ? 7 : 8,
                              .transport = {&ops, r},
                              .address = joins ? "joins" : "founder",
                              .join = joins,
                              .synchronous = true};
    r->fatal[0] = 0;
    return store_open(&o, &r->store, &err);
}

static void step(struct pair *p)
{
    p->now_ns += 10 * MS;
    for (int i = 0; i < 2; i++)
        for (int turns = 0; turns < 3; turns++)
            assert_int_equal(loop_turn(p->at[i].loop, 0), 0);
    p->sent += p->first ? p->rate : 0;
    while (p->first && (!p->rate || p->sent >= p->first->size)) {
        struct message *m = p->first;
        struct side *to = &p->at[m->to];
        p->sent = p->rate && m->next ? p->sent - m->size : 0;
        p->first = m->next;
        if (!p->first)
            p->last = &p->first;
        if (to->store && store_receive(to->store, store_id(p->at[!m->to].store), str_make(m->bytes, m->size)))
            to->refused = true;
        free(m);
    }
}

static void on_done(void *ctx, const struct store_result *r)
{
    assert_int_equal(r->rc, 0);
    *(int *)ctx -= 1;
}

static void put(struct pair *p, int key, char fill)
{
    static char value[VALUE_BYTES];
    char name[16];
    int waiting = 1;
    snprintf(name, sizeof name, "key%02d", key);
    memset(value, fill, sizeof value);
    struct store_op op = {.key = str_of(name), .value = str_make(value, sizeof value)};
    assert_int_equal(store_txn(p->at[0].store, NULL, 0, &op, 1, on_done, &waiting), 0);
    for (int i = 0; waiting && i < 1000; i++)
        step(p);
    assert_int_equal(waiting, 0);
}

/* The founder's log begins behind what it holds: who joins must be sent the state. */
static void pair_begin(struct pair *p, uint64_t seed)
{
    *p = (struct pair){.now_ns = MS};
    p->last = &p->first;
    for (int i = 0; i < 2; i++) {
        p->at[i] = (struct side){.pair = p, .disk = sim_disk_new(seed + (uint64_t)i)};
        assert_int_equal(loop_new((struct poll){&clock_ops, p}, &p->at[i].loop), 0);
    }
    assert_int_equal(side_open(&p->at[0]), 0);
    for (int i = 0; i < VALUES; i++)
        put(p, i, (char)('a' + i % 26));
    for (int i = 0; i < 20; i++)
        step(p);
    store_close(p->at[0].store);
    assert_int_equal(side_open(&p->at[0]), 0);
}

static void pair_end(struct pair *p)
{
    for (int i = 0; i < 2; i++) {
        store_close(p->at[i].store);
        loop_free(p->at[i].loop);
        sim_disk_free(p->at[i].disk);
    }
    while (p->first) {
        struct message *m = p->first;
        p->first = m->next;
        free(m);
    }
}

static void on_changed(void *ctx, int rc)
{
    (void)ctx, (void)rc;
}

static void add_member(struct pair *p)
{
    struct store *founder = p->at[0].store;
    struct raft_members m = *store_members(founder);
    uint64_t id = store_id(p->at[1].store);
    if (!store_leading(founder) || raft_members_find(&m, id))
        return;
    m.at[m.count] = (struct raft_member){.id = id, .learner = true};
    snprintf(m.at[m.count++].address, RAFT_ADDRESS_MAX, "joins");
    (void)!store_change_members(founder, &m, on_changed, NULL);
}

static bool same_value(void *ctx, struct store_value *v)
{
    struct store_value *o = store_get(ctx, store_value_key(v));
    return o && o->mod_revision == v->mod_revision && str_eq(store_value_bytes(o), store_value_bytes(v));
}

struct comparison {
    struct store *other;
    bool same;
};

static bool compare(void *ctx, struct store_value *v)
{
    struct comparison *c = ctx;
    return c->same = same_value(c->other, v);
}

static bool is_same(struct pair *p)
{
    struct store_snapshot *snap;
    struct comparison c = {p->at[1].store, true};
    if (!c.other || store_revision(c.other) != store_revision(p->at[0].store) ||
        store_snapshot_take(p->at[0].store, &snap))
        return false;
    store_snapshot_range(snap, STR(""), STR(""), compare, &c);
    store_snapshot_release(snap);
    return c.same;
}

/* Until who joins has everything. Where it ends, or finds its disk dead, it begins again. */
static void join(struct pair *p)
{
    struct side *r = &p->at[1];
    bool same = false;
    for (int i = 0; i < 3000 && !(same = is_same(p)); i++) {
        if (!r->store && side_open(r)) {
            r->store = NULL;
            sim_disk_crash(r->disk);
            continue;
        }
        add_member(p);
        step(p);
        if (r->fatal[0] || sim_disk_dead(r->disk)) {
            store_close(r->store);
            r->store = NULL;
            sim_disk_crash(r->disk);
        }
    }
    if (!same)
        fail_msg("it never had the state: %s", r->fatal);
    assert_true(p->chunk_bytes > VALUES * VALUE_BYTES);
    assert_int_equal(r->told, 2); /* whom it has to dial from now on */
}

/* 50 KB/s: a chunk takes longer than STREAM_STALL_TICKS. */
static void a_slow_link_carries_it_once(void **state)
{
    struct pair p;
    (void)state;
    pair_begin(&p, 1);
    p.rate = 500;
    join(&p);
    assert_true(p.chunk_bytes < 2 * VALUES * VALUE_BYTES);
    pair_end(&p);
}

static void put_small(struct pair *p, int count)
{
    const struct store_op op = {.key = STR("k"), .value = STR("v")};
    int waiting = count;
    for (int i = 0; i < count; i++)
        assert_int_equal(store_txn(p->at[0].store, NULL, 0, &op, 1, on_done, &waiting), 0);
    for (int i = 0; waiting && i < 1000; i++)
        step(p);
    assert_int_equal(waiting, 0);
}

static void a_large_state_is_sent_once_although_writes_go_on(void **state)
{
    enum { LARGE_VALUES = 1000, WRITES = 9000 }; /* more than a leader usually keeps */
    struct pair p;
    (void)state;
    pair_begin(&p, 1);
    for (int i = VALUES; i < LARGE_VALUES; i++)
        put(&p, i, 'l');
    assert_int_equal(side_open(&p.at[1]), 0);
    p.rate = 20 * 1024;
    for (int i = 0; i < 1000 && !p.chunk_bytes; i++) {
        add_member(&p);
        step(&p);
    }
    for (int i = 0; i < 10; i++)
        put_small(&p, WRITES / 10);
    assert_in_range(p.chunk_bytes, 1, LARGE_VALUES * VALUE_BYTES - 1);
    p.rate = 0;
    join(&p);
    assert_true(p.chunk_bytes < 3 * LARGE_VALUES * VALUE_BYTES / 2);
    put_small(&p, 1);
    assert_true(p.at[0].store->applied - p.at[0].store->raft.log.base_index < WRITES);
    pair_end(&p);
}

static void let_entries_age(struct pair *p)
{
    for (int i = 0; i < 2 * AGE_STEPS; i++)
        step(p);
}

static void old_entries_stay_only_while_a_member_lacks_them(void **state)
{
    struct pair p;
    (void)state;
    pair_begin(&p, 1);
    join(&p);
    put_small(&p, 10);
    join(&p);
    const struct store *leader = p.at[0].store;
    const uint64_t has = p.at[1].store->applied;
    const size_t chunk_bytes = p.chunk_bytes;
    for (int i = 0; i < 20; i++)
        step(&p);
    store_close(p.at[1].store);
    p.at[1].store = NULL;
    for (int i = 0; i < VALUES; i++) /* more than KEEP_STATE_SHARE */
        put(&p, i, 'z');
    let_entries_age(&p);
    assert_int_equal(leader->raft.log.base_index, has);
    join(&p);
    assert_int_equal(p.chunk_bytes, chunk_bytes);
    let_entries_age(&p);
    for (int i = 0; i < 2; i++)
        assert_in_range(p.at[i].store->raft.log.base_index, leader->applied - 1, leader->applied);
    pair_end(&p);
}

static void on_event(void *ctx, const struct store_event *e)
{
    (void)ctx, (void)e;
}

static void on_reopen(void *ctx, const char *reason)
{
    assert_non_null(strstr(reason, "received a snapshot"));
    ((struct side *)ctx)->reopens++;
}

static void a_watched_replica_is_behind_until_it_is_reopened_and_does_not_fail(void **state)
{
    struct pair p;
    struct side *r = &p.at[1];
    struct store_watch *watch;
    (void)state;
    pair_begin(&p, 1);
    assert_int_equal(side_open(r), 0);
    assert_int_equal(store_watch_new(r->store, STR("k"), store_revision(r->store), on_event, NULL, &watch), 0);
    store_on_reopen(r->store, on_reopen);
    p.rate = 20 * 1024;
    for (int i = 0; i < 300; i++) {
        add_member(&p);
        step(&p);
        const struct raft_message keepalive = {
            .kind = RAFT_APPEND, .from = r->store->raft.leader, .to = r->store->raft.id, .term = r->store->raft.hard.term};
        if (keepalive.from && !r->reopens)
            assert_int_equal(replica_step(r->store, &(struct raft_event){.kind = RAFT_RECEIVE, .message = &keepalive}), 0);
        assert_true(!store_leader(r->store) || replica_is_behind(r->store));
    }
    assert_int_equal(r->reopens, 1);
    assert_string_equal(r->fatal, "");
    store_close(r->store);
    assert_int_equal(side_open(r), 0);
    put(&p, 0, 'z');
    join(&p);
    assert_false(replica_is_behind(r->store));
    pair_end(&p);
}

/* ---- the sweeps ---- */

static void sweep_disk(void (*plant)(struct sim_disk *d, uint64_t nth), uint64_t least)
{
    struct pair p;
    uint64_t nth = 0;
    for (bool struck = true; struck;) {
        pair_begin(&p, ++nth);
        plant(p.at[1].disk, nth);
        join(&p);
        struck = !sim_disk_armed(p.at[1].disk);
        /* What it has now it still has after the power has gone once more. */
        store_close(p.at[1].store);
        sim_disk_crash(p.at[1].disk);
        assert_int_equal(side_open(&p.at[1]), 0);
        join(&p);
        pair_end(&p);
    }
    print_message("%llu operations\n", (unsigned long long)nth);
    assert_true(nth > least);
}

static void power_that_goes_at_any_operation_only_delays_it(void **state)
{
    (void)state;
    sweep_disk(sim_disk_die_at, 20);
}

static void a_failed_write_only_delays_it(void **state)
{
    (void)state;
    sweep_disk(sim_disk_fail_write, 10);
}

static void a_failed_sync_only_delays_it(void **state)
{
    (void)state;
    sweep_disk(sim_disk_fail_sync, 5);
}

/* On either side; nobody has to begin again for it. */
static void memory_that_runs_out_only_delays_it(void **state)
{
    (void)state;
    uint64_t nth = 0;
    for (bool struck = true; struck;) {
        struct pair p;
        pair_begin(&p, 1);
        assert_int_equal(side_open(&p.at[1]), 0);
        mem_fail_nth(++nth);
        join(&p);
        void *probe = mem_alloc(1);
        for (uint64_t i = 0; probe && i < nth; i++) {
            mem_free(probe);
            probe = mem_alloc(1);
        }
        struck = probe != NULL;
        mem_free(probe);
        mem_fail_nth(0);
        assert_string_equal(p.at[0].fatal, "");
        pair_end(&p);
    }
    print_message("%llu allocations\n", (unsigned long long)nth);
    assert_true(nth > 50);
}

/* Between machines TLS finds it. Should it come from a machine's memory, the replica refuses what it is
 * sent, or the sums that replicas compare tell. */
static void a_changed_byte_is_refused_or_told(void **state)
{
    (void)state;
    int refused = 0, told = 0, harmless = 0;
    for (size_t at = 1; at < VALUES * VALUE_BYTES; at += at < 200 ? 5 : 60 * 997) {
        struct pair p;
        pair_begin(&p, at);
        assert_int_equal(side_open(&p.at[1]), 0);
        p.flip_at = at;
        for (int i = 0; i < 300 && !p.at[1].refused && !p.at[1].fatal[0] && !is_same(&p); i++) {
            add_member(&p);
            step(&p);
        }
        if (p.at[1].refused) {
            refused++;
        } else if (is_same(&p)) {
            harmless++;
        } else {
            for (int i = 0; i < 1200 && !p.at[1].fatal[0]; i++)
                put(&p, VALUES, 'z'); /* another key: to write a changed one would heal it */
            for (int i = 0; i < 600 && !p.at[1].fatal[0]; i++)
                step(&p);
            if (!strstr(p.at[1].fatal, "differs"))
                fail_msg("byte %zu of the stream changed, and nobody knows", at);
            told++;
        }
        pair_end(&p);
    }
    print_message("%d refused, %d told, %d harmless\n", refused, told, harmless);
    assert_true(refused > 1 && told > 5);
}

static void an_only_member_has_its_current_address_whatever_the_log_says(void **state)
{
    (void)state;
    struct pair p;
    pair_begin(&p, 1);
    struct raft_members m = *store_members(p.at[0].store);
    snprintf(m.at[0].address, RAFT_ADDRESS_MAX, "earlier");
    assert_int_equal(store_change_members(p.at[0].store, &m, on_changed, NULL), 0);
    for (int i = 0; i < 20; i++)
        step(&p);
    assert_string_equal(store_members(p.at[0].store)->at[0].address, "earlier");
    store_close(p.at[0].store);
    assert_int_equal(side_open(&p.at[0]), 0);
    assert_string_equal(store_members(p.at[0].store)->at[0].address, "founder");
    pair_end(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_state_is_sent_once_although_writes_go_on),
        cmocka_unit_test(a_watched_replica_is_behind_until_it_is_reopened_and_does_not_fail),
        cmocka_unit_test(a_slow_link_carries_it_once),
        cmocka_unit_test(old_entries_stay_only_while_a_member_lacks_them),
        cmocka_unit_test(power_that_goes_at_any_operation_only_delays_it),
        cmocka_unit_test(a_failed_write_only_delays_it),
        cmocka_unit_test(a_failed_sync_only_delays_it),
        cmocka_unit_test(memory_that_runs_out_only_delays_it),
        cmocka_unit_test(a_changed_byte_is_refused_or_told),
        cmocka_unit_test(an_only_member_has_its_current_address_whatever_the_log_says),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
