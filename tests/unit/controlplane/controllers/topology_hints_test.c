/* Topology-aware hints: the number of endpoints that each zone gets, by its CPUs and its own
 * endpoints. */
#include "controlplane/controllers/services/topology_hints.h"

#include "unit_fixture.h"

enum { ZONES = 3 };

static unsigned note(struct zones *z, const char *name, const char *zone, int cpus)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, 1 << 20);
    const char *text = arena_printf(&a,
                                    "{\"metadata\":{\"labels\":{\"topology.kubernetes.io/"
                                    "zone\":\"%s\"}},\"status\":{\"allocatable\":{\"cpu\":\"%d\"},"
                                    "\"conditions\":[{\"type\":\"Ready\",\"status\":\"%s\"}]}}",
                                    zone, cpus, cpus ? "True" : "False");
    return zones_note(z, name, ctl_tree(&a, text));
}

static void zones_get_endpoints_by_their_processors_or_none_does(void **state)
{
    static const char *const names[ZONES] = {"a", "b", "c"};
    static const struct {
        int cpus[ZONES], have[ZONES], get[ZONES];
    } cases[] = {
        {{4, 4, 4}, {1, 1, 1}, {1, 1, 1}},
        {{4, 4, 4}, {6, 0, 0}, {2, 2, 2}},
        {{4, 4, 4}, {2, 2, 3}, {2, 2, 3}},
        {{8, 4, 4}, {40, 40, 20}, {50, 25, 25}},
        {{4, 4, 0}, {1, 1, 2}, {2, 2, 0}},
        {{4, 4, 4}, {2, 1, 1}, {0}}, /* one would bear a third, not a quarter */
        {{4, 4, 4}, {1, 1, 0}, {0}},
        {{4, 0, 0}, {3, 3, 3}, {0}},
    };
    struct zones z = {0};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int got[ZONES] = {0};
        for (int k = 0; k < ZONES; k++) {
            note(&z, names[k], names[k], cases[i].cpus[k]);
            zones_of_node(&z, names[k])->endpoints = cases[i].have[k];
        }
        const char *why_not = zones_share(&z);
        for (int k = 0; k < ZONES && !why_not; k++)
            for (int n = 0; n < cases[i].have[k]; n++)
                got[zones_assign(&z, zones_of_node(&z, names[k]))->name[0] - 'a']++;
        assert_memory_equal(got, cases[i].get, sizeof got);
    }
    assert_int_equal(note(&z, "b", "b", 4), ZONES_RESIZED);
    assert_int_equal(note(&z, "b", "b", 4), 0);
    note(&z, "nowhere", "", 4);
    assert_non_null(zones_share(&z));
    zones_note(&z, "nowhere", NULL);
    assert_null(zones_share(&z));
    zones_done(&z);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zones_get_endpoints_by_their_processors_or_none_does)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
