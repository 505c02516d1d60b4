/* What a node offers to local volumes, and which pods it evicts from a full disk. */
#include "resources_fixture.h"

#include "kube/volume/volume_capacity.h"

static void offer_volumes(void)
{
    w.volumes_dir = "/disk/volumes";
    configure("");
    world_run(&w, TICK_MS);
}

static int64_t capacity(void)
{
    struct json *node;
    assert_int_equal(json_parse(&a, str_of(api_get(&w, "nodes", "", "n1")), NULL, &node, NULL), 0);
    return storage_capacity(storage_capacities_of_node(&a, node), STR(""), INT64_MAX);
}

static void expect_capacity(int64_t gib)
{
    world_run(&w, 2 * TICK_MS);
    assert_in_range(capacity(), (gib - 2) * GIB, gib * GIB);
}

/* 50 GiB are free; the threshold is 2 and the margin 1. */
static void volumes_are_offered_what_can_be_filled(void **state)
{
    (void)state;
    offer_volumes();
    expect_capacity(47);
    run("asks", "", ",'resources':{'requests':{'ephemeral-storage':'7Gi'}}");
    expect_capacity(40);
    fake_machine.disk_available_bytes = 30 * GIB;
    expect_capacity(20);
    w.rt.volume_bytes = 10 * GIB;
    expect_capacity(30);
    configure("'eviction':{'soft':{'nodefs.available':'12Gi'}},"
              "'system_reserved':{'ephemeral_storage':5368709120}");
    expect_capacity(15);
    fake_machine.disk_available_bytes = w.rt.volume_bytes = 0;
    world_run(&w, 2 * TICK_MS);
    assert_int_equal(capacity(), 0);
}

static void small_changes_and_restarts_write_nothing(void **state)
{
    (void)state;
    offer_volumes();
    const int64_t before = capacity();
    for (int i = -5; i <= 5; i++) {
        fake_machine.disk_available_bytes = 50 * GIB + 100 * MIB * i;
        world_run(&w, TICK_MS);
        assert_int_equal(capacity(), before);
    }
    offer_volumes();
    assert_int_equal(capacity(), before);
}

static void pods_that_free_nothing_stay_and_the_node_says_why(void **state)
{
    static const struct fake_usage usages[] = {{"uid-database", {.fs_bytes = 50 * MIB}},
                                               {"uid-large", {.fs_bytes = GIB}},
                                               {"uid-important", {.fs_bytes = 5 * GIB}},
                                               {0}};
    (void)state;
    w.rt.usages = usages;
    w.rt.volume_bytes = 30 * GIB;
    offer_volumes();
    run("database", "", "");
    run("large", "'priority':5,", "");
    run("important", "'priority':10,", "");
    fake_machine.disk_available_bytes = GIB;
    world_run(&w, 2 * TICK_MS + 1000);
    assert_string_equal(STATUS("large", "reason"), "Evicted");
    assert_string_equal(STATUS("important", "phase"), "Running");
    world_run(&w, 12 * TICK_MS);
    assert_string_equal(STATUS("important", "reason"), "Evicted");
    assert_string_equal(STATUS("database", "phase"), "Running");
    const char *held = "Local volumes hold 30720Mi, pods 50Mi, hostPaths, images and other files";
    assert_non_null(strstr(NODE("conditions.1.message"), held));
    assert_true(api_has_event(&w, "NoPodToEvict", held));
    fake_machine.disk_available_bytes = 50 * GIB;
    world_run(&w, 2 * TICK_MS);
    assert_string_equal(NODE("conditions.1.message"), "kubelet has disk pressure");
}

static void small_pods_go_while_together_they_hold_the_threshold(void **state)
{
    enum { PODS = 35 }; /* of 60 MiB: one more than fit into 2 GiB */
    struct fake_usage *usages = arena_zalloc(&a, (PODS + 1) * sizeof *usages);
    (void)state;
    w.rt.usages = usages;
    for (int i = 0; i < PODS; i++) {
        usages[i] = (struct fake_usage){arena_printf(&a, "uid-p%d", i), {.fs_bytes = 60 * MIB + i}};
        run(usages[i].of + strlen("uid-"), "", "");
    }
    fake_machine.disk_available_bytes = GIB;
    world_run(&w, 12 * TICK_MS);
    assert_string_equal(STATUS("p34", "reason"), "Evicted");
    assert_int_equal(rt_count(&w, "pod_remove"), 1);
}

static void a_full_disk_does_not_hide_other_shortages(void **state)
{
    static const struct fake_usage usages[] = {
        {"uid-files", {.inodes = 50000}}, {"uid-forks", {.threads = 900}}, {0}};
    (void)state;
    w.rt.usages = usages;
    configure("'eviction':{'hard':{'pid.available':300}}");
    run("files", "", "");
    run("forks", "", "");
    fake_machine.disk_available_bytes = GIB;
    fake_machine.inodes_free = 100;
    world_run(&w, 12 * TICK_MS);
    assert_true(says("files", "low on resource: inodes"));
    assert_string_equal(STATUS("forks", "phase"), "Running");
    fake_machine.pids_free = 100;
    world_run(&w, 12 * TICK_MS);
    assert_true(says("forks", "low on resource: pids"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(volumes_are_offered_what_can_be_filled),
        T(small_changes_and_restarts_write_nothing),
        T(pods_that_free_nothing_stay_and_the_node_says_why),
        T(small_pods_go_while_together_they_hold_the_threshold),
        T(a_full_disk_does_not_hide_other_shortages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
