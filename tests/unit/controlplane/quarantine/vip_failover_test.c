/* When a leader hands over the virtual IP address, and to whom. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/quarantine/vip_failover.h"

static enum role_id obstacle(const char *name, const char *state, bool late)
{
    return vip_failover_obstacle(&(struct machine_report){
        .processes = {{.name = STR("front"), .state = STR("running")},
                      {.name = str_of(name), .state = str_of(state), .late = late}},
        .process_count = 2});
}

static void every_front_and_vip_must_work(void **state)
{
    (void)state;
    assert_int_equal(obstacle("front2", "running", false), ROLE_NONE);
    assert_int_equal(obstacle("front2", "running", true), ROLE_FRONT2);
    assert_int_equal(obstacle("front3", "restarting", false), ROLE_FRONT3);
    assert_int_equal(obstacle("front4", "starting", false), ROLE_FRONT4);
    assert_int_equal(obstacle("front4", "stopped", false), ROLE_NONE);
    assert_int_equal(obstacle("vip", "running", true), ROLE_VIP);
    assert_int_equal(obstacle("dns", "running", true), ROLE_NONE);
}

/* In ten minutes, of a member that fails for the first `failing` ticks of each period. */
static int attempts(int failing, int period)
{
    struct vip_failover f = {0};
    int count = 0;
    for (int i = 0; i < 600; i++)
        if (vip_failover_tick(&f, i % period >= failing)) {
            vip_failover_attempted(&f);
            count++;
        }
    return count;
}

static void short_delays_move_nothing_but_a_crash_loop_does(void **state)
{
    (void)state;
    assert_int_equal(attempts(10, 20), 0);
    assert_int_equal(attempts(11, 600), 1);
    assert_in_range(attempts(3, 4), 1, 6);
    assert_int_equal(attempts(1, 1), 6);
}

static void a_failure_is_published_long_before_the_handover_and_outlasts_a_brief_start(void **state)
{
    struct vip_failover f = {0};
    int published = 0;
    (void)state;
    while (!vip_failover_tick(&f, false))
        published += vip_failover_serving(&f) == MEMBER_CANNOT_SERVE;
    assert_true(published >= 8);
    assert_false(vip_failover_tick(&f, true));
    assert_int_equal(vip_failover_serving(&f), MEMBER_CANNOT_SERVE);
    while (f.failing_ticks)
        assert_false(vip_failover_tick(&f, true));
    assert_int_equal(vip_failover_serving(&f), MEMBER_SERVES);
}

static void the_successor_serves_or_runs_a_release_that_does_not_say(void **state)
{
    const struct vip_candidate all[] = {
        {1, MEMBER_CANNOT_SERVE}, {2, MEMBER_MAY_SERVE}, {3, MEMBER_SERVES}, {4, MEMBER_SERVES}};
    struct vip_failover f = {0};
    (void)state;
    assert_int_equal(vip_failover_choose(&f, all, 0), 0);
    assert_int_equal(vip_failover_choose(&f, all, 1), 0);
    assert_int_equal(vip_failover_choose(&f, all, 2), 2);
    assert_int_equal(vip_failover_choose(&f, all, 4), 3);
    vip_failover_attempted(&f);
    assert_int_equal(vip_failover_choose(&f, all + 2, 2), 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_front_and_vip_must_work),
        cmocka_unit_test(short_delays_move_nothing_but_a_crash_loop_does),
        cmocka_unit_test(
            a_failure_is_published_long_before_the_handover_and_outlasts_a_brief_start),
        cmocka_unit_test(the_successor_serves_or_runs_a_release_that_does_not_say),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
