/* The time that a shutdown gives pods, and the pods that it leaves. */
#include "resources_fixture.h"

#include "lib/port/shutdown.h"

#define STAGE \
    "'shutdown_grace_period_by_pod_priority':[{'priority':0,'shutdown_grace_period_seconds':20}]"

static bool went_down;

static void go_down(void *ctx)
{
    (void)ctx;
    went_down = true;
}

static void run_slow(const char *name, int grace_s, const char *spec, const char *container)
{
    went_down = false;
    w.rt.ignore_term = true;
    run(name, spec, container);
    change(name, "Seconds\":30", arena_printf(&a, "Seconds\":%d", grace_s));
}

static void run_owned(const char *name, const char *kind)
{
    run(name, "", "");
    change(name, "\"labels\"",
           quoted(arena_printf(&a, "'ownerReferences':[{'kind':'%s','controller':true}],'labels'",
                               kind)));
}

static void plan(void)
{
    assert_false(node_terminate_pods(w.node, false, go_down, NULL));
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    api_replace(&w, &a, "nodes", "", "n1", "\"podCIDR\"",
                quoted("'taints':[{'key':'node.kubernetes.io/not-ready'}],'podCIDR'"));
    world_run(&w, 200);
}

static void expect_kill_after(const char *name, int64_t ms)
{
    world_run(&w, ms - 1000);
    assert_true(rt_container(&w, name)->running && !went_down);
    world_run(&w, 1500);
    assert_false(rt_container(&w, name)->running);
}

static void pods_get_their_own_time_and_critical_ones_stop_last(void **state)
{
    struct err waiting;
    (void)state;
    run_slow("db", 600, "", ",'lifecycle':{'preStop':{'sleep':{'seconds':100}}}");
    run_slow("cni", 90, "'priority':2000001000,", "");
    plan();
    world_run(&w, 99000);
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    assert_false(node_terminate_pods(w.node, false, go_down, &waiting));
    assert_string_equal(waiting.text, "terminating pods: 1 left; default/db gets up to 600 s");
    expect_kill_after("db", 501000);
    expect_kill_after("cni", 90000);
    assert_true(went_down && node_terminate_pods(w.node, false, go_down, NULL));
}

static void a_huge_grace_period_is_cut_but_the_next_stage_keeps_its_minimum(void **state)
{
    (void)state;
    run_slow("db", INT32_MAX, "", "");
    run_slow("cni", INT32_MAX, "'priority':2000001000,", "");
    plan();
    expect_kill_after("db", SHUTDOWN_PLANNED_MS - 2000);
    expect_kill_after("cni", 10000);
    assert_true(went_down);
}

static void it_can_be_hurried(void **state)
{
    (void)state;
    run_slow("db", 600, "", "");
    run_slow("deleted", 600, "", "");
    plan();
    api_delete_pod(&w, "deleted", 50);
    expect_kill_after("deleted", 50000);
    for (int i = 0; i < 2; i++) {
        assert_false(node_terminate_pods(w.node, true, go_down, NULL));
        world_run(&w, 10000);
    }
    expect_kill_after("db", 10000);
    assert_true(went_down && says("db", "TerminationByKubelet"));
}

static void the_power_button_does_not_wait_for_it(void **state)
{
    (void)state;
    run_slow("db", 600, "", "");
    plan();
    node_shut_down(w.node, false, go_down);
    expect_kill_after("db", SHUTDOWN_BRIEF_GRACE_MS);
    assert_true(went_down);
}

static void a_rollback_is_bounded_also_for_a_pod_that_was_terminating(void **state)
{
    (void)state;
    run_slow("db", 3000, "", "");
    api_delete_pod(&w, "db", 3000);
    world_run(&w, 100000);
    node_shut_down(w.node, true, go_down);
    expect_kill_after("db", SHUTDOWN_UNPLANNED_MS);
    assert_true(went_down);
}

static void a_dead_api_does_not_use_up_the_time(void **state)
{
    (void)state;
    run_slow("db", 600, "", "");
    w.rt.ignore_term = false;
    w.api.down = true;
    assert_false(node_terminate_pods(w.node, false, go_down, NULL));
    world_run(&w, 21000);
    assert_true(went_down && !rt_container(&w, "db")->running);
}

static void configured_stages_keep_their_limits(void **state)
{
    (void)state;
    configure(STAGE);
    run_slow("db", 600, "", "");
    plan();
    expect_kill_after("db", 20000);
}

static void replicas_are_deleted_and_new_pods_wait_for_the_next_boot(void **state)
{
    (void)state;
    run_owned("replica", "ReplicaSet");
    run_owned("job", "Job");
    run_slow("db", 20, "", "");
    plan();
    run_owned("new", "Job");
    world_run(&w, 40000);
    assert_true(went_down && !rt_container(&w, "new"));
    assert_null(api_get(&w, "pods", "default", "replica"));
    assert_true(says("job", "TerminationByKubelet"));
    assert_string_equal(STATUS("new", "phase"), "Pending");
    world_restart_node(&w);
    world_run(&w, 2000);
    assert_string_equal(STATUS("new", "phase"), "Running");
}

static void replicas_that_an_earlier_boot_has_failed_are_deleted(void **state)
{
    (void)state;
    configure(STAGE);
    run_owned("replica", "ReplicaSet");
    node_shut_down(w.node, true, go_down);
    run_owned("rejected", "ReplicationController");
    run_owned("evicted", "ReplicaSet");
    assert_string_equal(STATUS("replica", "reason"), "Terminated");
    assert_string_equal(STATUS("rejected", "reason"), "NodeShutdown");
    change("evicted", "NodeShutdown", "Evicted");
    world_restart_node(&w);
    world_run(&w, 2000);
    assert_null(api_get(&w, "pods", "default", "replica"));
    assert_null(api_get(&w, "pods", "default", "rejected"));
    assert_string_equal(STATUS("evicted", "phase"), "Failed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(pods_get_their_own_time_and_critical_ones_stop_last),
        T(a_huge_grace_period_is_cut_but_the_next_stage_keeps_its_minimum),
        T(it_can_be_hurried),
        T(the_power_button_does_not_wait_for_it),
        T(a_rollback_is_bounded_also_for_a_pod_that_was_terminating),
        T(a_dead_api_does_not_use_up_the_time),
        T(configured_stages_keep_their_limits),
        T(replicas_are_deleted_and_new_pods_wait_for_the_next_boot),
        T(replicas_that_an_earlier_boot_has_failed_are_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
