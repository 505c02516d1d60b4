/* Which values leave a machine unable to run pods. */
#include "kube/health/settings.h"

#include "tests/unit/kube/health/fixture.h"

#define GIB (1LL << 30)

static const struct machine_usage usage = {.memory_bytes = 4 * GIB,
                                           .memory_available_bytes = 2 * GIB,
                                           .pods_working_set_bytes = GIB,
                                           .disk_bytes = 20 * GIB,
                                           .disk_available_bytes = 10 * GIB,
                                           .inodes = 100000,
                                           .inodes_free = 90000,
                                           .pids = 32768,
                                           .pids_free = 32000};

static struct json *settings(const char *pods)
{
    return yaml(arena_printf(&arena, "pods: {%s}", pods));
}

/* Without their prefix "pods.". */
static const char *faulty_keys(const char *pods, struct health_capacity capacity)
{
    struct json *tree = settings(pods);
    struct health_fault fault;
    const char *keys = "";
    while (health_settings_take_fault(tree, &capacity, &fault))
        keys = arena_printf(&arena, "%s%s%s", keys, keys[0] ? " " : "", fault.key + 5);
    return keys;
}

static void each_fault_names_its_key(void **state)
{
    static const struct {
        const char *pods, *keys;
        bool on_any_node;
    } cases[] = {
        {"eviction: {hard: {memory.available: 200Mi, nodefs.available: 0}}", "", false},
        {"eviction: {hard: {memory.available: 3960Mi}}", "", false},
        {"eviction: {hard: {memory.available: 3961Mi}}", "eviction.hard", false},
        {"eviction: {hard: {memory.available: 7Ei}}", "eviction.hard", true},
        {"eviction: {soft: {memory.available: 99%}}", "eviction.soft", false},
        {"eviction: {hard: {imagefs.available: 1Ti}}", "eviction.hard", false},
        {"eviction: {soft: {nodefs.inodesFree: 1M}}", "eviction.soft", false},
        {"eviction: {hard: {pid.available: 40000}}", "eviction.hard", false},
        {"eviction: {hard: {pid.available: 1Gi}}", "eviction.hard", true},
        {"eviction: {soft: {nodefs.available: 40%}, minimum_reclaim: {nodefs.available: 60%}}",
         "eviction.minimum_reclaim", true},
        {"system_reserved: {memory: 2147483648}, hugepages: {1Gi: 1}", "", false},
        {"system_reserved: {memory: 3221225472}, hugepages: {1Gi: 1}", "system_reserved.memory",
         false},
        {"system_reserved: {memory: 0}, hugepages: {2Mi: 1990}", "hugepages", false},
        {"system_reserved: {ephemeral_storage: 20000000000}", "system_reserved.ephemeral_storage",
         false},
        {"system_reserved: {cpu_milli: 1999}, pod_pids_limit: 0", "", false},
        {"system_reserved: {cpu_milli: 9000, cpus: '0'}", "", false},
        {"system_reserved: {cpu_milli: 2000, cpus: '0-1'}",
         "system_reserved.cpus system_reserved.cpu_milli", false},
        {"pod_pids_limit: 1", "pod_pids_limit", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_string_equal(faulty_keys(cases[i].pods, health_capacity_of_machine(&usage, 2)),
                            cases[i].keys);
        assert_string_equal(faulty_keys(cases[i].pods, health_capacity_of_node(NULL)),
                            cases[i].on_any_node ? cases[i].keys : "");
    }
    assert_string_equal(faulty_keys("", (struct health_capacity){1, {1, 1, 1, 1}}), "");
}

static void a_change_must_not_evict_at_once(void **state)
{
    static const char *const cases[][3] = {
        {"", "eviction: {hard: {nodefs.available: 49%}}", ""},
        {"", "eviction: {hard: {nodefs.available: 51%}}", "nodefs.available would be 10240Mi"},
        {"", "eviction: {soft: {memory.available: 3Gi}}", "pods.eviction.soft"},
        {"", "system_reserved: {memory: 3221225472}", "memory.available would be 0Mi"},
        {"", "hugepages: {1Gi: 2}", "memory.available would be 0Mi"},
        {"eviction: {hard: {nodefs.available: 90%}}", "eviction: {hard: {nodefs.available: 60%}}",
         ""},
        {"eviction: {soft: {nodefs.available: 90%}}", "eviction: {hard: {memory.available: 3Gi}}",
         "memory.available would be 2048Mi"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct err err = {0};
        const int rc = health_settings_check_usage(settings(cases[i][0]), settings(cases[i][1]),
                                                   &usage, 0, &err);
        expect_text(rc < 0 ? err.text : "", cases[i][2]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_fault_names_its_key),
        cmocka_unit_test(a_change_must_not_evict_at_once),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
