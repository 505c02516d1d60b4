/* Replicas that go on without the others, and others that are told so. Three of them on one loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/mem.h"
#include "sim_node.h"
#include "controlplane/store/backup/restore.h"
#include "controlplane/store/survivor.h"

enum { NODES = 3, MESSAGES = 4096, TURNS = 4000 };

struct message {
    uint64_t from, to;
    struct buf bytes;
};

struct cluster {
    struct replica {
        struct cluster *cluster;
        struct sim_node node;
        struct sim_disk *disk;
        bool cut; /* nothing goes out or comes in */
        uint32_t told; /* members, by its store */
    } at[NODES];
    struct message queue[MESSAGES];
    size_t count;
    uint64_t live;
};

/* ---- the transport ---- */

static struct replica *by_id(struct cluster *c, uint64_t id)
{
    for (int i = 0; i < NODES; i++)
        if (c->at[i].node.store && store_id(c->at[i].node.store) == id)
            return &c->at[i];
    return NULL;
}

static void send(void *ctx, uint64_t to, const struct str *parts, size_t count)
{
    struct replica *r = ctx;
    struct cluster *c = r->cluster;
    if (r->cut || c->count == MESSAGES || !r->node.store)
        return;
    struct message *m = &c->queue[c->count++];
    *m = (struct message){.from = store_id(r->node.store), .to = to};
    buf_init(&m->bytes, STORE_MESSAGE_MAX);
    for (size_t i = 0; i < count; i++)
        buf_append_str(&m->bytes, parts[i]);
}

static void members(void *ctx, const struct raft_members *m)
{
    struct replica *r = ctx;
    r->told = m->count;
}

static void turn(struct cluster *c)
{
    assert_int_equal(loop_turn(c->at[0].node.loop, 1), 0);
    size_t count = c->count;
    for (size_t i = 0; i < count; i++) {
        struct message m = c->queue[i];
        struct replica *r = by_id(c, m.to);
        if (r && !r->cut)
            assert_int_equal(store_receive(r->node.store, m.from, buf_str(&m.bytes)), 0);
        buf_done(&m.bytes);
    }
    memmove(c->queue, c->queue + count, (c->count - count) * sizeof(c->queue[0]));
    c->count -= count;
}

#define UNTIL(c, condition)                                                                        \
    do {                                                                                           \
        int turns = 0;                                                                             \
        for (; !(condition) && turns < TURNS; turns++)                                             \
            turn(c);                                                                               \
        assert_true(turns < TURNS);                                                                \
    } while (0)

/* ---- the replicas ---- */

static void open_one(struct cluster *c, int i)
{
    static const struct store_transport_ops ops = {.send = send, .members = members};
    struct sim_node *n = &c->at[i].node;
    n->options.transport = (struct store_transport){&ops, &c->at[i]};
    n->fatal_count = 0;
    assert_int_equal(node_open(n, sim_disk_port(c->at[i].disk)), 0);
}

static void changed(void *ctx, int rc)
{
    *(int *)ctx = rc;
}

static void change(struct cluster *c, struct store *leader, const struct raft_members *to)
{
    int rc = 1;
    UNTIL(c, store_change_members(leader, to, changed, &rc) == 0);
    UNTIL(c, rc <= 0);
    assert_int_equal(rc, 0);
}

static void add(struct cluster *c, int i)
{
    struct store *leader = c->at[0].node.store;
    struct raft_members to = *store_members(leader);
    uint64_t id = store_id(c->at[i].node.store);
    to.at[to.count++] = (struct raft_member){.id = id, .learner = true};
    change(c, leader, &to);
    UNTIL(c, store_member_match(leader, id) == store_last_index(leader));
    to.at[to.count - 1].learner = false;
    change(c, leader, &to);
}

static int setup(void **state)
{
    struct cluster *c = calloc(1, sizeof(*c));
    c->live = mem_live_count();
    for (int i = 0; i < NODES; i++) {
        struct replica *r = &c->at[i];
        r->cluster = c;
        r->disk = sim_disk_new((uint64_t)i + 1);
        node_init(&r->node);
        if (i > 0) {
            loop_free(r->node.loop);
            r->node.loop = r->node.options.loop = c->at[0].node.loop;
        }
        r->node.options.seed = 1000 + (uint64_t)i;
        r->node.options.join = i > 0;
        r->node.options.tick_ms = 2;
        open_one(c, i);
    }
    assert_int_equal(node_put(&c->at[0].node, "a", "1"), 0);
    add(c, 1);
    add(c, 2);
    *state = c;
    return 0;
}

static int teardown(void **state)
{
    struct cluster *c = *state;
    for (int i = NODES - 1; i >= 0; i--)
        node_close(&c->at[i].node);
    for (size_t i = 0; i < c->count; i++)
        buf_done(&c->queue[i].bytes);
    node_done(&c->at[0].node);
    for (int i = 0; i < NODES; i++)
        sim_disk_free(c->at[i].disk);
    assert_int_equal(mem_live_count(), c->live);
    free(c);
    return 0;
}

static void on_done(void *ctx, const struct store_result *r)
{
    *(int *)ctx = r->rc;
}

static int results[16], result_count;

static void put(struct cluster *c, int i, const char *key, const char *value, bool wait)
{
    struct store_op op = {.key = str_of(key), .value = str_of(value)};
    int *rc = &results[result_count++ % 16];
    *rc = 1;
    assert_int_equal(store_txn(c->at[i].node.store, NULL, 0, &op, 1, on_done, rc), 0);
    if (wait)
        UNTIL(c, *rc <= 0);
    if (wait)
        assert_int_equal(*rc, 0);
}

static int choose(struct cluster *c, int i)
{
    struct disk d = sim_disk_port(c->at[i].disk);
    struct err err = {0};
    int rc = survivor_choose(&d, 77, &err);
    d.ops->done(d.ctx);
    return rc;
}

static void nothing(void *ctx, const struct store_event *e)
{
    (void)ctx;
    (void)e;
}

/* ---- */

static void a_survivor_has_all_that_its_log_holds(void **state)
{
    struct cluster *c = *state;
    struct store_watch *w;
    put(c, 0, "a", "2", true);
    UNTIL(c, store_applied(c->at[1].node.store) == store_last_index(c->at[0].node.store));
    int64_t before = store_revision(c->at[0].node.store);
    uint64_t last = store_last_index(c->at[0].node.store), id = store_id(c->at[1].node.store);
    c->at[2].cut = true;
    put(c, 0, "late", "1", false);
    UNTIL(c, store_member_match(c->at[0].node.store, id) > last);
    assert_true(store_applied(c->at[1].node.store) == last); /* there, and not known to be committed */
    node_close(&c->at[0].node);
    node_close(&c->at[1].node);
    assert_int_equal(choose(c, 1), 0);
    open_one(c, 1);
    struct sim_node *n = &c->at[1].node;
    assert_true(store_leading(n->store));
    assert_int_equal(store_members(n->store)->count, 1);
    assert_true(store_id(n->store) != id);
    assert_int_equal(store_former_id(n->store), id);
    assert_string_equal(node_get(n, "a"), "2");
    assert_string_equal(node_get(n, "late"), "1");
    assert_true(store_revision(n->store) >= before + RESTORE_SKIP);
    assert_int_equal(store_watch_new(n->store, STR(""), before, nothing, NULL, &w), -E_EXPIRED);
    assert_int_equal(node_put(n, "b", "3"), 0);
    uint64_t now = store_id(n->store);
    node_close(n);
    open_one(c, 1);
    assert_int_equal(store_id(n->store), now);
    assert_string_equal(node_get(n, "b"), "3");
}

/* The former members elect one of them and know nothing of a survivor that is none of theirs. */
static void who_comes_back_neither_leads_it_nor_follows_it(void **state)
{
    struct cluster *c = *state;
    node_close(&c->at[1].node);
    assert_int_equal(choose(c, 1), 0);
    open_one(c, 1);
    struct sim_node *n = &c->at[1].node;
    uint64_t term = store_term(n->store);
    assert_int_equal(node_put(n, "mine", "1"), 0);
    put(c, 0, "theirs", "1", true);
    for (int i = 0; i < 200; i++)
        turn(c);
    assert_true(store_leading(n->store) && store_term(n->store) == term);
    assert_null(node_get(n, "theirs"));
    assert_null(node_get(&c->at[0].node, "mine"));
    store_dismiss(n->store, store_id(c->at[0].node.store));
    UNTIL(c, c->at[0].node.fatal_count);
    assert_non_null(strstr(c->at[0].node.fatal, "removed"));
    node_close(&c->at[0].node);
    open_one(c, 0);
    assert_true(store_removed(c->at[0].node.store) && !store_leader(c->at[0].node.store));
    struct store_op op = {.key = STR("x"), .value = STR("1")};
    assert_int_equal(store_txn(c->at[0].node.store, NULL, 0, &op, 1, on_done, &results[0]), -E_UNAVAILABLE);
}

static void who_was_removed_while_away_is_told(void **state)
{
    struct cluster *c = *state;
    struct store *leader = c->at[0].node.store;
    c->at[2].cut = true;
    struct raft_members to = *store_members(leader);
    to.count--;
    change(c, leader, &to);
    c->at[2].cut = false;
    UNTIL(c, c->at[2].node.fatal_count);
    node_close(&c->at[2].node);
    open_one(c, 2);
    assert_true(store_removed(c->at[2].node.store));
    assert_false(store_removed(leader) || store_removed(c->at[1].node.store));
    put(c, 1, "on", "1", true);
}

static void the_last_member_leads_if_the_leader_fails_while_it_leaves(void **state)
{
    struct cluster *c = *state;
    struct store *leader = c->at[0].node.store, *last = c->at[1].node.store;
    struct raft_members to = *store_members(leader);
    static int rc;
    to.count--;
    change(c, leader, &to);
    to.at[0] = to.at[1];
    to.count = 1;
    UNTIL(c, store_change_members(leader, &to, changed, &rc) == 0);
    UNTIL(c, store_members(last)->count == 1);
    c->at[0].cut = c->at[2].cut = true;
    assert_false(store_leading(last));
    UNTIL(c, store_leading(last));
    put(c, 1, "on", "1", true);
}

static void only_a_deposed_leaders_own_decisions_are_dropped(void **state)
{
    struct cluster *c = *state;
    struct sim_node *old = &c->at[0].node;
    struct store_op own = {.key = STR("own"), .value = STR("1")}, user = {.key = STR("user"), .value = STR("1")};
    int own_rc = 1, user_rc = 1;
    assert_int_equal(store_txn_as_leader(c->at[1].node.store, NULL, 0, &own, 1, on_done, &own_rc), -E_UNAVAILABLE);
    UNTIL(c, store_applied(c->at[2].node.store) == store_last_index(old->store));
    c->at[0].cut = true;
    assert_int_equal(store_txn_as_leader(old->store, NULL, 0, &own, 1, on_done, &own_rc), 0);
    assert_int_equal(store_txn(old->store, NULL, 0, &user, 1, on_done, &user_rc), 0);
    UNTIL(c, store_leading(c->at[1].node.store) || store_leading(c->at[2].node.store));
    c->at[0].cut = false;
    UNTIL(c, own_rc <= 0 && user_rc <= 0);
    assert_int_equal(user_rc, 0);
    assert_int_equal(own_rc, -E_UNAVAILABLE);
    assert_string_equal(node_get(old, "user"), "1");
    assert_null(node_get(old, "own"));
}

/* It begins with nothing, and the members come with the state that it is sent. */
static void who_is_sent_the_state_knows_the_members(void **state)
{
    struct cluster *c = *state;
    struct replica *r = &c->at[2];
    size_t size;
    UNTIL(c, store_applied(r->node.store) == store_last_index(c->at[0].node.store));
    for (int i = 0; i < 20; i++) /* that there are others is on its disk */
        turn(c);
    node_close(&r->node);
    for (size_t i = 0; i < sim_disk_file_count(r->disk); i++)
        if (strcmp(sim_disk_file_name(r->disk, i), "hard") != 0)
            sim_disk_file_bytes(r->disk, i, &size)[0] ^= 1;
    r->told = 0;
    open_one(c, 2);
    assert_int_equal(store_revision(r->node.store), 1);
    UNTIL(c, store_applied(r->node.store) == store_last_index(c->at[0].node.store));
    assert_int_equal(r->told, 3);
}

/* Power goes at each operation: what opens afterwards has the state, as one of three or alone. */
static void interrupted_it_is_either_or(void **state)
{
    struct cluster *c = *state;
    struct sim_node *n = &c->at[1].node;
    bool whole = false;
    UNTIL(c, store_applied(n->store) == store_last_index(c->at[0].node.store));
    for (uint64_t nth = 1; !whole; nth++) {
        node_close(n);
        sim_disk_die_at(c->at[1].disk, nth);
        whole = choose(c, 1) == 0 && node_open(n, sim_disk_port(c->at[1].disk)) == 0;
        node_close(n);
        if (sim_disk_dead(c->at[1].disk)) {
            whole = false;
            sim_disk_crash(c->at[1].disk);
            sim_disk_revive(c->at[1].disk);
        }
        sim_disk_die_at(c->at[1].disk, 0);
        open_one(c, 1);
        if (!store_leading(n->store)) {
            assert_int_equal(store_members(n->store)->count, 3);
            continue;
        }
        assert_string_equal(node_get(n, "a"), "1");
        assert_int_equal(store_members(n->store)->count, 1);
    }
}

static void a_survivor_forgets_which_copies_were_current(void **state)
{
    struct cluster *c = *state;
    put(c, 0, "/machine.keelson.dev/replicatedvolumes/v", "{\"status\":{\"epoch\":5,\"peerCurrent\":true}}", true);
    UNTIL(c, store_applied(c->at[1].node.store) == store_last_index(c->at[0].node.store));
    node_close(&c->at[0].node);
    node_close(&c->at[1].node);
    assert_int_equal(choose(c, 1), 0);
    open_one(c, 1);
    const struct store_value *v = store_get(c->at[1].node.store, STR("/machine.keelson.dev/replicatedvolumes/v"));
    assert_true(str_is(store_value_bytes(v), "{\"status\":{\"epoch\":5}}"));
    assert_true(v->mod_revision > RESTORE_SKIP);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
        T(a_survivor_has_all_that_its_log_holds),
        T(a_survivor_forgets_which_copies_were_current),
        T(who_comes_back_neither_leads_it_nor_follows_it),
        T(who_was_removed_while_away_is_told),
        T(the_last_member_leads_if_the_leader_fails_while_it_leaves),
        T(only_a_deposed_leaders_own_decisions_are_dropped),
        T(who_is_sent_the_state_knows_the_members),
        T(interrupted_it_is_either_or),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
