/* The cluster's stored format only rises, is durable, and keeps out a release that cannot read it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "controlplane/store/format.h"
#include "lib/release/version.h"
#include "sim_node.h"

static void raise_to(struct sim_node *node, uint32_t format)
{
    const struct stored_format port = store_format_port(node->store);
    assert_int_equal(port.raise(port.ctx, format), 0);
    assert_int_equal(node_put(node, "later", "command"), 0);
}

static void an_older_release_refuses_a_raised_format(void **state)
{
    struct sim_disk *disk = sim_disk_new(1);
    struct sim_node node;
    struct err err = {0};
    (void)state;
    node_init(&node);
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    assert_int_equal(store_format(node.store), 1);
    raise_to(&node, RELEASE_FORMAT_WRITES);
    assert_int_equal(store_format_check(node.store, &err), 0);

    raise_to(&node, RELEASE_FORMAT_READS_MAX + 1);
    raise_to(&node, 1);
    node_close(&node);
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    assert_int_equal(store_format(node.store), RELEASE_FORMAT_READS_MAX + 1);
    assert_int_equal(store_format_check(node.store, &err), -E_UNSUPPORTED);
    assert_non_null(strstr(err.text, "run the newer release again"));
    node_close(&node);
    node_done(&node);
    sim_disk_free(disk);
}

/* Creates a cluster with that format, raises it twice, and restarts it. */
static uint32_t initial_format_after_upgrades(uint32_t format)
{
    struct sim_disk *disk = sim_disk_new(1);
    struct sim_node node;
    node_init(&node);
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    raise_to(&node, format);
    assert_int_equal(node_put(&node, "/core/namespaces/kube-system", "{}"), 0);
    assert_int_equal(store_format_initial(node.store), format);
    raise_to(&node, format + 1);
    raise_to(&node, format + 2);
    node_close(&node);
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    const uint32_t initial = store_format_initial(node.store);
    node_close(&node);
    node_done(&node);
    sim_disk_free(disk);
    return initial;
}

static void the_initial_format_outlasts_upgrades(void **state)
{
    (void)state;
    assert_int_equal(initial_format_after_upgrades(1), 1);
    assert_int_equal(initial_format_after_upgrades(4), 4);
}

static uint64_t snapshots_after_a_write(struct sim_node *node)
{
    struct store_stats stats;
    for (int i = 0; i < 20; i++)
        assert_int_equal(node_put(node, "other", "value"), 0);
    store_stats(node->store, &stats);
    return stats.snapshots;
}

static void a_raised_format_causes_one_snapshot(void **state)
{
    struct sim_disk *disk = sim_disk_new(1);
    struct sim_node node;
    (void)state;
    node_init(&node);
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    assert_int_equal(snapshots_after_a_write(&node), 0);
    raise_to(&node, RELEASE_FORMAT_WRITES);
    assert_int_equal(snapshots_after_a_write(&node), 1);
    node_close(&node);
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    assert_int_equal(snapshots_after_a_write(&node), 0);
    node_close(&node);
    node_done(&node);
    sim_disk_free(disk);
}

static void that_snapshot_is_retried(void **state)
{
    static char value[2000];
    struct sim_disk *disk = sim_disk_new(1);
    struct sim_node node;
    (void)state;
    memset(value, 'x', sizeof value - 1);
    node_init(&node);
    node.options.snapshot_after_bytes = 1 << 20;
    node.options.min_free_bytes = 1;
    assert_int_equal(node_open(&node, sim_disk_port(disk)), 0);
    for (char key[] = "a"; key[0] <= 'z'; key[0]++)
        assert_int_equal(node_put(&node, key, value), 0);
    sim_disk_capacity(disk, sim_disk_used(disk) + 3 * node.options.segment_bytes);
    raise_to(&node, RELEASE_FORMAT_WRITES);
    assert_int_equal(snapshots_after_a_write(&node), 0);
    sim_disk_capacity(disk, 0);
    assert_int_equal(snapshots_after_a_write(&node), 0);
    sim_clock.passed_ns += 60 * 1000000000LL;
    assert_int_equal(snapshots_after_a_write(&node), 1);
    node_close(&node);
    node_done(&node);
    sim_disk_free(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_older_release_refuses_a_raised_format),
                                       cmocka_unit_test(the_initial_format_outlasts_upgrades),
                                       cmocka_unit_test(a_raised_format_causes_one_snapshot),
                                       cmocka_unit_test(that_snapshot_is_retried)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
