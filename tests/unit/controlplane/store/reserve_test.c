/* The store on a full disk, beside a writer that takes every block that is freed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "controlplane/store/format.h"
#include "sim_node.h"

enum { KIB = 1024, OBJECTS = 20, VALUE_BYTES = 1500, UPDATE_BYTES = 30 * KIB };

/* While `greedy`, the capacity follows the use down, and never up. */
static struct {
    struct sim_disk *disk;
    struct sim_node node;
    struct disk_ops plain, ops;
    bool greedy;
    uint64_t capacity;
} world;

static int take_freed(int rc)
{
    const uint64_t used = sim_disk_used(world.disk);
    if (world.greedy && used < world.capacity)
        sim_disk_capacity(world.disk, world.capacity = used);
    return rc;
}

static int greedy_truncate(void *ctx, struct disk_file *f, uint64_t size)
{
    return take_freed(world.plain.truncate(ctx, f, size));
}

static int greedy_unlink(void *ctx, const char *name)
{
    return take_freed(world.plain.unlink(ctx, name));
}

static int greedy_rename(void *ctx, const char *from, const char *to)
{
    return take_freed(world.plain.rename(ctx, from, to));
}

static void open_store(void)
{
    struct disk disk = sim_disk_port(world.disk);
    world.ops = world.plain = *disk.ops;
    world.ops.truncate = greedy_truncate;
    world.ops.unlink = greedy_unlink;
    world.ops.rename = greedy_rename;
    disk.ops = &world.ops;
    if (node_open(&world.node, disk) != 0)
        fail_msg("%s", world.node.err.text);
}

static int put(const char *prefix, int number, size_t bytes, char fill)
{
    static char value[UPDATE_BYTES + 1];
    char key[32];
    snprintf(key, sizeof key, "%s%d", prefix, number);
    memset(value, fill, bytes);
    value[bytes] = 0;
    return node_put(&world.node, key, value);
}

static char letter(int round)
{
    return (char)('a' + round % 26);
}

static void begin(uint64_t seed, const char *format, bool can_allocate)
{
    static const char *const essential[] = {"event/", NULL};
    memset(&world, 0, sizeof world);
    world.disk = sim_disk_new(seed);
    if (!can_allocate)
        sim_disk_allocate_off(world.disk);
    node_init(&world.node);
    world.node.sealed = true;
    world.node.options.segment_bytes = (uint64_t)256 * KIB;
    world.node.options.snapshot_after_bytes = (uint64_t)2048 * KIB;
    world.node.options.min_free_bytes = (uint64_t)64 * KIB;
    world.node.options.reserve_slack_bytes = (uint64_t)64 * KIB;
    world.node.options.essential_prefixes = essential;
    open_store();
    assert_int_equal(node_put(&world.node, STORE_FORMAT_KEY, format), 0);
    for (int i = 0; i < OBJECTS; i++)
        assert_int_equal(put("object/", i, VALUE_BYTES, 'x'), 0);
    for (int i = 0; i < 2; i++) /* the reserve follows the state by one write */
        assert_int_equal(put("large/", 0, UPDATE_BYTES, 'x'), 0);
    world.greedy = true;
    world.capacity = UINT64_MAX;
    take_freed(0);
    assert_int_equal(put("large/", 0, UPDATE_BYTES, 'x'), 0);
    assert_true(store_disk_full(world.node.store));
}

static void end(void)
{
    node_done(&world.node);
    sim_disk_free(world.disk);
}

static void churn(int rounds)
{
    for (int i = 0; i < rounds; i++)
        assert_int_equal(put("large/", 0, UPDATE_BYTES, letter(i)), 0);
    assert_int_equal(world.node.fatal_count, 0);
}

static void updates_and_deletes_go_on_through_many_compactions(void **state)
{
    struct store_stats stats;
    (void)state;
    begin(1, "2", true);
    churn(400);
    store_stats(world.node.store, &stats);
    assert_true(stats.snapshots > 20);
    assert_int_equal(put("object/", OBJECTS, 10, 'x'), -E_NO_SPACE);
    assert_int_equal(node_rotate(&world.node), 0);
    churn(20);
    for (int i = 0; i < 5; i++) {
        node_close(&world.node);
        open_store();
        churn(20);
    }
    assert_int_equal(node_delete(&world.node, "object/0"), 0);
    world.greedy = false;
    sim_disk_capacity(world.disk, 0);
    churn(1);
    assert_int_equal(put("object/", OBJECTS, 10, 'x'), 0);
    end();
}

static void events_leave_room_for_the_updates_of_a_delete(void **state)
{
    int events = 0;
    (void)state;
    begin(1, "2", true);
    while (put("event/", events, 500, 'x') == 0)
        assert_true(++events < 1000);
    assert_true(events > 20);
    assert_int_equal(put("object/", 0, UPDATE_BYTES, 'x'), -E_NO_SPACE);
    for (int i = 0; i < OBJECTS; i++)
        assert_int_equal(put("object/", i, VALUE_BYTES + 500, 'x'), 0);
    churn(100);
    end();
}

static void without_fallocate_the_spares_are_written(void **state)
{
    (void)state;
    begin(1, "2", false);
    churn(100);
    end();
}

/* Opening refuses a padded snapshot of format 1, as the releases of that format do. */
static void a_snapshot_of_format_1_has_no_padding(void **state)
{
    (void)state;
    begin(1, "1", true);
    for (int i = 0; i < 5; i++) {
        churn(20);
        node_close(&world.node);
        open_store();
    }
    end();
}

static void a_power_cut_at_any_step_keeps_the_data_and_the_reserve(void **state)
{
    (void)state;
    for (uint64_t step = 1; step < 400; step += 3) {
        int round = 0;
        begin(step, "2", true);
        sim_disk_die_at(world.disk, step);
        while (put("large/", 0, UPDATE_BYTES, letter(round)) == 0)
            round++;
        node_close(&world.node);
        sim_disk_crash(world.disk);
        world.node.fatal_count = 0;
        open_store();
        const char found =
            (char)store_value_bytes(store_get(world.node.store, STR("large/0"))).p[0];
        assert_true(found == letter(round) || found == (round ? letter(round - 1) : 'x'));
        churn(30);
        node_close(&world.node);
        open_store();
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(updates_and_deletes_go_on_through_many_compactions),
        cmocka_unit_test(events_leave_room_for_the_updates_of_a_delete),
        cmocka_unit_test(without_fallocate_the_spares_are_written),
        cmocka_unit_test(a_snapshot_of_format_1_has_no_padding),
        cmocka_unit_test(a_power_cut_at_any_step_keeps_the_data_and_the_reserve),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
