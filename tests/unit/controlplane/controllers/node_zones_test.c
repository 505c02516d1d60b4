/* How fast pods are driven from silent nodes, by how many of a zone are silent. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "lib/base/mem.h"
#include "controlplane/controllers/nodes/node_zones.h"

static void fill(struct node_zones *z, const char *zone, unsigned ready, unsigned silent)
{
    char name[64];
    for (unsigned i = 0; i < ready + silent; i++) {
        snprintf(name, sizeof name, "%s-%u", zone, i);
        assert_int_equal(node_zones_set(z, name, zone, i < ready), 0);
    }
}

/* Turns that a zone's last node gets in this many seconds. */
static unsigned turns(struct node_zones *z, const char *node, unsigned from_s, unsigned seconds)
{
    unsigned n = 0;
    int64_t wait;
    for (unsigned s = from_s; s < from_s + seconds; s++)
        n += node_zones_turn(z, node, s * 1000LL, &wait);
    return n;
}

static struct node_zones *zones(void)
{
    struct node_zones *z;
    assert_int_equal(node_zones_new(&z), 0);
    return z;
}

static int memory(void **state)
{
    (void)state;
    return mem_live_count() == 0 ? 0 : -1;
}

static void one_node_in_ten_seconds(void **state)
{
    struct node_zones *z = zones();
    int64_t wait;
    (void)state;
    fill(z, "a", 2, 1);
    assert_false(node_zones_all_silent(z));
    assert_int_equal(turns(z, "a-2", 0, 100), 10);
    assert_false(node_zones_turn(z, "a-2", 93 * 1000, &wait));
    assert_int_equal(wait, 7000);
    assert_false(node_zones_turn(z, "unknown", 500 * 1000, &wait));
    node_zones_free(z);
}

static void nobody_is_evicted_when_all_are_silent(void **state)
{
    struct node_zones *z = zones();
    (void)state;
    assert_false(node_zones_all_silent(z));
    fill(z, "a", 0, 1);
    assert_true(node_zones_all_silent(z));
    assert_int_equal(turns(z, "a-0", 0, 100), 0);
    fill(z, "b", 0, 2);
    assert_int_equal(turns(z, "b-0", 0, 100), 0);
    fill(z, "b", 1, 1); /* b-0 is back: the zone where all are silent is evicted at full speed */
    assert_false(node_zones_all_silent(z));
    assert_int_equal(turns(z, "a-0", 100, 100), 10);
    node_zones_remove(z, "b-0");
    assert_true(node_zones_all_silent(z));
    node_zones_remove(z, "b-0");
    node_zones_free(z);
}

static void a_small_zone_in_trouble_stops_and_a_large_one_slows_down(void **state)
{
    struct node_zones *z = zones();
    (void)state;
    fill(z, "small", 2, 3);
    assert_int_equal(turns(z, "small-4", 0, 100), 0);
    fill(z, "few", 1, 2); /* two of three are no trouble yet */
    assert_int_equal(turns(z, "few-2", 0, 100), 10);
    fill(z, "large", 24, 30); /* 30 of 54: 55 percent */
    assert_int_equal(turns(z, "large-50", 0, 200), 2);
    fill(z, "large", 26, 28); /* its pace quickens at once */
    assert_int_equal(turns(z, "large-50", 200, 20), 2);
    node_zones_free(z);
}

static void a_node_that_moves_to_another_zone_counts_there(void **state)
{
    struct node_zones *z = zones();
    (void)state;
    fill(z, "a", 1, 1);
    assert_int_equal(node_zones_set(z, "a-0", "b", true), 0);
    assert_int_equal(node_zones_set(z, "a-0", "b", false), 0);
    assert_true(node_zones_all_silent(z));
    node_zones_free(z);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(one_node_in_ten_seconds, memory),
        cmocka_unit_test_teardown(nobody_is_evicted_when_all_are_silent, memory),
        cmocka_unit_test_teardown(a_small_zone_in_trouble_stops_and_a_large_one_slows_down, memory),
        cmocka_unit_test_teardown(a_node_that_moves_to_another_zone_counts_there, memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
