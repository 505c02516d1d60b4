/* Per-client limits under a clock that the test moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/ingress_world.h"

static bool admits(struct ingress *g, const struct route_limits *limits, uint32_t client)
{
    struct route_set set = {.name = "set"};
    const struct route r = {.set = &set, .limits = limits};
    struct net_addr addr = {.family = 4};
    struct client_usage *usage;
    memcpy(addr.ip, &client, sizeof client);
    if (client_limits_admit_request(&g->client_limits, &r, &addr, &usage) < 0)
        return false;
    client_limits_release(usage);
    return true;
}

static int admitted_at_once(struct ingress *g, const struct route_limits *limits, int after_ms)
{
    int count = 0;
    world.now_ns += after_ms * 1000000LL;
    step(g, ' ', 2, STR(""));
    for (int i = 0; i < 1000; i++)
        count += admits(g, limits, 1);
    return count;
}

static void a_client_gets_its_burst_and_then_its_rate(void **state)
{
    const struct route_limits limits = {.burst_factor = 5, .rates = {[RATE_PER_SECOND] = 10}};
    struct ingress g;
    (void)state;
    world_begin(&g);
    assert_int_equal(admitted_at_once(&g, &limits, 0), 51);
    assert_true(admits(&g, &limits, 2));
    assert_int_equal(admitted_at_once(&g, &limits, 99), 0);
    assert_int_equal(admitted_at_once(&g, &limits, 1), 1);
    assert_int_equal(admitted_at_once(&g, &limits, 1000), 10);
    assert_int_equal(admitted_at_once(&g, &limits, 3600 * 1000), 51);
    world_end(&g);
}

static void memory_is_bounded_and_returned(void **state)
{
    const struct route_limits limits = {.rates = {[RATE_PER_MINUTE] = 1}};
    const struct net_addr connected = {.family = 6};
    struct list member;
    struct ingress g;
    (void)state;
    world_begin(&g);
    list_push_back(&client_limits_admit_connection(&g.client_limits, 80, &connected, 1)->members,
                   &member);
    assert_true(admits(&g, &limits, 0));
    for (uint32_t client = 1; client < CLIENT_LIMITS_ENTRIES + 1000; client++)
        assert_true(admits(&g, &limits, client) && !admits(&g, &limits, 0));
    assert_int_equal(g.client_limits.usages.count, CLIENT_LIMITS_ENTRIES);
    step(&g, 't', 2, STR(""));
    assert_int_equal(g.client_limits.usages.count, 1);
    assert_null(client_limits_admit_connection(&g.client_limits, 80, &connected, 1));
    list_remove(&member);
    step(&g, 't', 2, STR(""));
    assert_int_equal(g.client_limits.usages.count, 0);
    assert_false(loop_timer_armed(&g.client_limits.sweep));
    world_end(&g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_client_gets_its_burst_and_then_its_rate),
        cmocka_unit_test(memory_is_bounded_and_returned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
