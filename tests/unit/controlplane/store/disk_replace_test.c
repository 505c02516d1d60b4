/* lib/port/disk_replace.h on the simulated disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/port/disk_replace.h"
#include "tests/unit/controlplane/store/sim_disk.h"

static bool holds(const struct disk *d, const char *content)
{
    struct disk_file *file;
    char bytes[32];
    size_t n;
    assert_int_equal(d->ops->open(d->ctx, "a", false, &file), 0);
    assert_int_equal(d->ops->read(d->ctx, file, 0, bytes, sizeof bytes, &n), 0);
    d->ops->close(d->ctx, file);
    return str_is(str_make(bytes, n), content);
}

static void a_power_cut_leaves_old_or_new_and_success_is_durable(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++)
        for (int step = 1, rc = -1; rc < 0; step++) {
            struct sim_disk *sim = sim_disk_new(seed);
            const struct disk d = sim_disk_port(sim);
            assert_int_equal(disk_replace(&d, "a", "t", STR("old")), 0);
            sim_disk_die_at(sim, (uint64_t)step);
            rc = disk_replace(&d, "a", "t", STR("new and longer"));
            sim_disk_crash(sim);
            sim_disk_die_at(sim, 0);
            assert_true(holds(&d, "new and longer") || (rc < 0 && holds(&d, "old")));
            assert_int_equal(disk_replace(&d, "a", "t", STR("short")), 0);
            assert_true(holds(&d, "short"));
            sim_disk_free(sim);
        }
}

static void a_failure_leaves_only_the_old_file(void **state)
{
    (void)state;
    struct sim_disk *sim = sim_disk_new(1);
    const struct disk d = sim_disk_port(sim);
    assert_int_equal(disk_replace(&d, "a", "t", STR("old")), 0);
    sim_disk_fail_sync(sim, 1);
    assert_int_equal(disk_replace(&d, "a", "t", STR("new")), -E_IO);
    assert_true(holds(&d, "old"));
    assert_int_equal(sim_disk_file_count(sim), 1);
    sim_disk_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_power_cut_leaves_old_or_new_and_success_is_durable),
        cmocka_unit_test(a_failure_leaves_only_the_old_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
