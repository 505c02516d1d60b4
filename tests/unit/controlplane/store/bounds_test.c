/* What the store keeps in memory: the quota for keys and values, and the history by number, age and size. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/prng.h"
#include "sim_node.h"
#include "controlplane/store/history.h"
#include "controlplane/store/largest.h"
#include "controlplane/store/value.h"

enum { KIB = 1024, QUOTA = 256 * KIB };

struct fixture {
    struct sim_disk *disk;
    struct sim_node node;
    uint64_t live;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));
    f->live = mem_live_count();
    f->disk = sim_disk_new(1);
    node_init(&f->node);
    static const struct store_reserved reserved[] = {{"event", 25}, {"pod", 60}, {NULL, 0}};
    f->node.options.quota_bytes = QUOTA;
    f->node.options.quota_reserved = reserved;
    f->node.options.history_bytes = 64 * KIB;
    assert_int_equal(node_open(&f->node, sim_disk_port(f->disk)), 0);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    node_done(&f->node);
    sim_disk_free(f->disk);
    assert_int_equal(mem_live_count(), f->live);
    free(f);
    return 0;
}

static int put_sized(struct sim_node *n, const char *key, size_t size)
{
    char *value = malloc(size + 1);
    memset(value, 'v', size);
    value[size] = 0;
    int rc = node_put(n, key, value);
    free(value);
    return rc;
}

/* Values of 8 KiB, until one is refused; how many there are. */
static int fill(struct sim_node *n)
{
    char key[16];
    int count = 0, rc;
    do
        snprintf(key, sizeof key, "k%03d", count);
    while ((rc = put_sized(n, key, 8 * KIB)) == 0 && ++count < 1000);
    assert_int_equal(rc, -E_QUOTA);
    return count;
}

static struct store_stats stats_of(struct sim_node *n)
{
    struct store_stats s;
    store_stats(n->store, &s);
    return s;
}

static void at_the_quota_nothing_is_added_and_what_is_there_is_read(void **state)
{
    struct fixture *f = *state;
    struct sim_node *n = &f->node;
    int64_t count = fill(n);
    struct store_stats s = stats_of(n);
    assert_true(s.quota_reached);
    assert_in_range(s.used_bytes, QUOTA, QUOTA + 9 * KIB);
    assert_int_equal(s.used_bytes, s.value_bytes + (uint64_t)count * STORE_KEY_COST);
    assert_int_equal(put_sized(n, "small", 1), -E_QUOTA);
    assert_int_equal(put_sized(n, "k000", 12 * KIB), -E_QUOTA);
    assert_int_equal(store_get(n->store, STR("k000"))->size, 8 * KIB);
}

static void at_the_quota_deleting_and_shrinking_go_on_and_make_room(void **state)
{
    struct fixture *f = *state;
    struct sim_node *n = &f->node;
    int count = fill(n);
    struct store_op exchange[] = {{.is_delete = true, .key = STR("k001")},
                                  {.is_delete = true, .key = STR("k002")},
                                  {.key = STR("new"), .value = STR("v")}};
    assert_int_equal(put_sized(n, "k000", 8 * KIB), 0);
    assert_int_equal(put_sized(n, "k000", 8 * KIB - 1), 0);
    assert_true(stats_of(n).quota_reached);
    assert_int_equal(node_txn(n, NULL, 0, exchange, 3), 0);
    assert_false(stats_of(n).quota_reached);
    assert_int_equal(put_sized(n, "k001", 8 * KIB), 0);
    assert_int_equal(put_sized(n, "k002", 8 * KIB), -E_QUOTA);
    struct store_op all = {.is_delete = true, .key = STR("k"), .end = STR("z")};
    assert_int_equal(node_txn(n, NULL, 0, &all, 1), 0);
    assert_int_equal(node_delete(n, "new"), 0);
    assert_int_equal(fill(n), count);
}

/* An object is often deleted by an update first, which marks it: that must never come to an end. */
static void at_the_quota_keys_may_grow_by_less_and_less(void **state)
{
    struct fixture *f = *state;
    struct sim_node *n = &f->node;
    uint64_t end = QUOTA + QUOTA / 4;
    size_t size = 8 * KIB;
    fill(n);
    for (int i = 0; i < 300; i++) {
        uint64_t most = (end - stats_of(n).used_bytes) / 256;
        assert_int_equal(put_sized(n, "k000", size + most + 1), -E_QUOTA);
        assert_int_equal(put_sized(n, "k000", size + most), 0);
        size += most;
    }
    assert_in_range(stats_of(n).used_bytes, end - 32 * KIB, end - 8 * KIB);
    assert_int_equal(node_delete(n, "k000"), 0);
}

static void a_store_above_its_quota_opens_and_reads(void **state)
{
    struct fixture *f = *state;
    struct sim_node *n = &f->node;
    fill(n);
    node_close(n);
    n->options.quota_bytes = QUOTA / 4;
    assert_int_equal(node_open(n, sim_disk_port(f->disk)), 0);
    assert_int_equal(store_get(n->store, STR("k000"))->size, 8 * KIB);
    assert_int_equal(put_sized(n, "k000", 8 * KIB + 1), 0);
    assert_int_equal(put_sized(n, "k000", 9 * KIB), -E_QUOTA);
    assert_int_equal(put_sized(n, "small", 1), -E_QUOTA);
    assert_int_equal(put_sized(n, "pod1", QUOTA / 4 / 4), 0); /* the whole reserve, which is granted once */
    assert_int_equal(put_sized(n, "pod2", 1), -E_QUOTA);
    assert_int_equal(node_delete(n, "k000"), 0);
}

static void each_class_gets_its_part_of_the_reserve(void **state)
{
    struct fixture *f = *state;
    struct sim_node *n = &f->node;
    char key[32];
    fill(n);
    assert_int_equal(put_sized(n, "pod", 129 * KIB), -E_QUOTA);
    for (const struct store_reserved *r = n->options.quota_reserved; r->prefix; r++) {
        const uint64_t end = QUOTA + QUOTA / 4 * r->percent / 100;
        int count = 0;
        do
            snprintf(key, sizeof key, "%s%d", r->prefix, count++);
        while (put_sized(n, key, KIB) == 0 && count < 1000);
        assert_in_range(stats_of(n).used_bytes, end, end + 2 * KIB);
    }
    assert_int_equal(put_sized(n, "k000", 8 * KIB + 80), 0);
}

static void ignore(void *ctx, const struct store_result *r)
{
    (void)ctx, (void)r;
}

static void concurrent_writes_leave_the_reserve_alone(void **state)
{
    static const char bytes[10 * KIB];
    struct fixture *f = *state;
    for (char key = 1; key < 60; key++) {
        struct store_op op = {.key = {&key, 1}, .value = {bytes, sizeof bytes}};
        assert_int_equal(store_txn(f->node.store, NULL, 0, &op, 1, ignore, NULL), key <= 26 ? 0 : -E_BUSY);
    }
    node_settle(&f->node);
    assert_int_equal(put_sized(&f->node, "event", KIB), 0);
}

static void the_largest_resources_and_their_namespaces_are_named(void **state)
{
    struct fixture *f = *state;
    struct largest largest = {0};
    struct buf text CLEANUP_BUF;
    assert_int_equal(put_sized(&f->node, "!small", 1), 0);
    assert_int_equal(put_sized(&f->node, "/apps/deployments/a/x", KIB), 0);
    assert_int_equal(put_sized(&f->node, "/core/nodes/x", 2 * KIB), 0);
    assert_int_equal(put_sized(&f->node, "/core/secrets/a/x", 80 * KIB), 0);
    assert_int_equal(put_sized(&f->node, "/core/secrets/b/x", 50 * KIB), 0);
    assert_int_equal(put_sized(&f->node, "/core/secrets/b/y", 50 * KIB), 0);
    assert_int_equal(largest_step(&largest, f->node.store), 0);
    buf_init(&text, KIB);
    largest_describe(&largest, &text);
    assert_string_equal(buf_cstr(&text), "secrets 0.2 MiB (0.1 MiB in namespace b), nodes 0.0 MiB, "
                                         "deployments.apps 0.0 MiB (0.0 MiB in namespace a)");
}

/* ---- history ---- */

static bool is_in(void *snapshot, struct store_value *v)
{
    assert_ptr_equal(store_snapshot_get(snapshot, store_value_key(v)), v);
    return true;
}

/* Resource b pushes out its own events, which leaves gaps between those of the others. */
static void a_quiet_resource_keeps_its_history_beside_a_busy_one(void **state)
{
    enum { ROUNDS = 12, WRITES = 60 };
    struct fixture *f = *state;
    struct sim_node *n = &f->node;
    struct prng prng;
    char key[32];
    prng_init(&prng, 1);
    for (int round = 0; round < ROUNDS; round++) {
        struct store_snapshot *then, *rebuilt;
        const int64_t before = store_revision(n->store);
        assert_int_equal(store_snapshot_take(n->store, &then), 0);
        for (int i = 0; i < WRITES; i++) {
            snprintf(key, sizeof key, "/g/%c/%d", "acd"[prng_below(&prng, 3)], (int)prng_below(&prng, 10 + 20 * round));
            assert_int_equal(prng_below(&prng, 4) ? put_sized(n, key, 1) : node_delete(n, key), 0);
            assert_int_equal(put_sized(n, "/g/b/x", 2 * KIB), 0);
        }
        assert_int_equal(store_snapshot_take_at(n->store, STR("/g/b/"), before, &rebuilt), -E_EXPIRED);
        assert_int_equal(store_snapshot_take_at(n->store, STR("/g/"), before, &rebuilt), -E_EXPIRED);
        assert_int_equal(store_snapshot_take_at(n->store, STR("/g/c/"), before, &rebuilt), 0);
        assert_int_equal(store_snapshot_count(rebuilt, STR(""), STR("")), store_snapshot_count(then, STR("/g/c/"), STR("/g/c0")));
        store_snapshot_range(then, STR("/g/c/"), STR("/g/c0"), is_in, rebuilt);
        store_snapshot_release(rebuilt);
        store_snapshot_release(then);
        assert_true(stats_of(n).history_bytes <= 64 * KIB);
    }
}

static void happen_to(struct history *h, struct str key, int64_t revision, size_t size)
{
    static const char bytes[4096];
    struct store_event e = {.revision = revision};
    assert_int_equal(store_value_new(key, str_make(bytes, size), NULL, &e.previous), 0);
    assert_int_equal(history_reserve(h, 1), 0);
    history_stage(h, e);
    history_publish(h);
}

static void happen(struct history *h, int64_t revision, size_t size)
{
    happen_to(h, STR("Ek"), revision, size); /* only the caps apply to it */
}

static void old_events_go_first_from_busy_resources(void **state)
{
    const struct str quiet = STR("/g/quiet/"), busy = STR("/g/busy/"), etcd = STR("E");
    const int64_t age_ms = 64 * 1000;
    struct history h;
    int64_t revision = 0, now = 0;
    (void)state;
    history_init(&h, &(struct store_options){.history_revisions = 10000, .history_bytes = 1 << 24, .history_age_ms = age_ms}, 0);
    happen_to(&h, quiet, ++revision, 1000);
    while (revision < 1000)
        happen_to(&h, revision < 100 ? etcd : busy, revision + 1, 4096), revision++;
    happen_to(&h, STR("!problems/1"), ++revision, 10);
    happen_to(&h, STR("R1"), ++revision, 10);
    happen_to(&h, STR("/g/last/"), ++revision, 10);
    for (; now < age_ms; now += 1000)
        history_trim(&h, UINT64_MAX, now);
    assert_int_equal(h.count, revision);
    for (; now < (HISTORY_QUIET_AGES - 1) * age_ms; now += 1000)
        history_trim(&h, UINT64_MAX, now);
    assert_in_range(history_compacted(&h, busy), 990, 999);
    assert_int_equal(history_compacted(&h, quiet), 0);
    assert_in_range(h.capacity, h.count, 3 * h.count);
    for (; now < (HISTORY_QUIET_AGES + 2) * age_ms; now += 1000)
        history_trim(&h, UINT64_MAX, now);
    assert_int_equal(history_compacted(&h, busy), 1000);
    assert_int_equal(history_compacted(&h, quiet), 1); /* a watch that has seen it goes on */
    assert_int_equal(history_compacted(&h, STR("/g/unchanged/")), 0);
    assert_int_equal(history_compacted(&h, STR("!")), 1001);
    assert_int_equal(history_compacted(&h, STR("R")), 1002);
    assert_int_equal(history_compacted(&h, etcd), 0);
    history_done(&h);
}

static void young_events_are_kept_beyond_the_number(void **state)
{
    struct history h;
    int64_t revision = 0, now = 1000 * 1000;
    (void)state;
    history_init(&h, &(struct store_options){.history_revisions = 10, .history_bytes = 1 << 20, .history_age_ms = 60 * 1000}, 0);
    for (int second = 0; second < 300; second++, now += 1000) {
        happen(&h, ++revision, 10);
        history_trim(&h, UINT64_MAX, now);
        assert_true(h.count == (uint64_t)revision || h.count >= 60);
        assert_true(h.count <= 60 + 60 / HISTORY_MARKS + 2);
    }
    now += 3600 * 1000;
    happen(&h, ++revision, 10);
    history_trim(&h, UINT64_MAX, now);
    assert_int_equal(h.count, 10);
    assert_int_equal(h.compacted, revision - 10);
    history_done(&h);
}

static void size_bounds_young_events_too(void **state)
{
    struct history h;
    (void)state;
    history_init(&h, &(struct store_options){.history_revisions = 10, .history_bytes = 64 * KIB, .history_age_ms = 60 * 1000}, 0);
    for (int64_t revision = 1; revision <= 200; revision++) {
        happen(&h, revision, 4096);
        history_trim(&h, UINT64_MAX, 1000 * 1000 + revision);
        assert_true(h.bytes <= 64 * KIB);
    }
    assert_in_range(h.count, 10, 16);
    history_done(&h);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(at_the_quota_nothing_is_added_and_what_is_there_is_read),
        T(at_the_quota_deleting_and_shrinking_go_on_and_make_room),
        T(at_the_quota_keys_may_grow_by_less_and_less),
        T(a_store_above_its_quota_opens_and_reads),
        T(each_class_gets_its_part_of_the_reserve),
        T(concurrent_writes_leave_the_reserve_alone),
        T(the_largest_resources_and_their_namespaces_are_named),
        cmocka_unit_test(old_events_go_first_from_busy_resources),
        T(a_quiet_resource_keeps_its_history_beside_a_busy_one),
        cmocka_unit_test(young_events_are_kept_beyond_the_number),
        cmocka_unit_test(size_bounds_young_events_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
