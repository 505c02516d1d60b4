/* The sequence that stops a container, and what its reason means for the next run. */
#include "resources_fixture.h"

#include "kube/machine_api/restore_annotation.h"

#define ON_FAILURE "'restartPolicy':'OnFailure',"
#define HOOK(name) ",'lifecycle':{'" name "':{'exec':{'command':['/hook']}}}"
#define CHECK      "{'exec':{'command':['/check']},'failureThreshold':1}"
#define SIDECARS                                                               \
    "'initContainers':[{'name':'first','image':'i','restartPolicy':'Always'}," \
    "{'name':'second','image':'i','restartPolicy':'Always'" HOOK("preStop") "}],"

/* Its containers exit only when the test says so, or by SIGKILL. Its hooks and probes fail. */
static void start(const char *name, const char *pod, const char *container)
{
    static const char format[] = "%s'containers':[{'name':'%s','image':'i'%s}]";
    w.rt.ignore_term = true;
    w.rt.exec_code = 1;
    api_put_pod(&w, name, quoted(arena_printf(&a, format, pod, name, container)));
    world_run(&w, 1000);
}

static unsigned signals(const char *name, int signal)
{
    return rt_count(&w, arena_printf(&a, "container_kill %s %d", name, signal));
}

static void the_reason_decides_about_a_restart_after_a_clean_exit(void **state)
{
    static const struct {
        const char *pod, *container, *phase;
    } rows[] = {
        {ON_FAILURE, ",'livenessProbe':" CHECK, "Running"},
        {ON_FAILURE, ",'startupProbe':" CHECK, "Running"},
        {ON_FAILURE, ",'restartPolicy':'Never','livenessProbe':" CHECK, "Succeeded"},
        {ON_FAILURE, HOOK("postStart"), "Succeeded"},
    };
    enum { NO_RESTART, BEFORE_THE_EXIT, AFTER_THE_EXIT, MOMENTS }; /* of the kubelet */
    (void)state;
    for (size_t i = 0; i < MOMENTS * (sizeof rows / sizeof rows[0]); i++) {
        const char *name = arena_printf(&a, "p%zu", i);
        start(name, rows[i / MOMENTS].pod, rows[i / MOMENTS].container);
        assert_int_equal(signals(name, 15), 1);
        w.rt.exec_code = 0;
        if (i % MOMENTS == BEFORE_THE_EXIT) {
            world_restart_node(&w);
            world_run(&w, 3000);
            assert_int_equal(signals(name, 15), 2);
        }
        struct fake_container *c = rt_container(&w, name);
        if (i % MOMENTS == AFTER_THE_EXIT) {
            c->running = false;
            c->exited = true;
            world_restart_node(&w);
        } else {
            rt_exit(&w, name, 0);
        }
        world_run(&w, 3000);
        assert_string_equal(STATUS(name, "phase"), rows[i / MOMENTS].phase);
        if (rt_container(&w, name)->running) /* the reason does not pass to the next run */
            rt_exit(&w, name, 0);
        world_run(&w, 3000);
        assert_string_equal(STATUS(name, "phase"), "Succeeded");
    }
}

static void a_pod_waits_for_a_vanished_one_of_its_name(void **state)
{
    (void)state;
    for (int stuck = 0; stuck < 2; stuck++) {
        const char *name = stuck ? "stuck" : "db";
        w.rt.ignore_kill = stuck;
        start(name, "", "");
        const struct fake_container *first = rt_container(&w, name);
        api_put_pod(&w, name,
                    quoted(arena_printf(&a, "'containers':[{'name':'%s','image':'i'}]", name)));
        api_replace(&w, &a, "pods", "default", name, "uid-", "next-");
        world_run(&w, stuck ? 35000 : 25000);
        assert_true(first->running && rt_container(&w, name) == first);
        assert_true(api_has_event(&w, "WaitingForPod", "still stopping"));
        world_run(&w, 8000);
        assert_true(rt_container(&w, name) != first && rt_container(&w, name)->running);
    }
}

static void a_pod_waits_for_one_that_a_restore_stops_on_its_volume(void **state)
{
    const char *volume = "'volumes':[{'name':'v','persistentVolumeClaim':{'claimName':'v'}}],";
    (void)state;
    start("old", volume, "");
    api_delete_pod(&w, "old", 30);
    start("replica", volume, "");
    api_replace(&w, &a, "pods", "default", "old", quoted("'uid'"),
                quoted("'annotations':{'" RESTORE_ANNOTATION "':'true'},'uid'"));
    start("next", volume, "");
    start("other", "", "");
    assert_true(rt_container(&w, "replica") && rt_container(&w, "other"));
    assert_null(rt_container(&w, "next"));
    rt_exit(&w, "old", 0);
    world_run(&w, 3000);
    assert_non_null(rt_container(&w, "next"));
}

static bool was_reported(const char *phase)
{
    struct fake_request *r;
    const char *text = arena_printf(&a, "\"phase\":\"%s\"", phase);
    LIST_EACH (r, &w.api.requests, link)
        if (r->body && strstr(r->body, text))
            return true;
    return false;
}

static void a_pod_that_is_deleted_after_a_failed_probe_does_not_succeed(void **state)
{
    (void)state;
    start("hung", ON_FAILURE, ",'livenessProbe':" CHECK);
    start("well", ON_FAILURE, "");
    for (int i = 0; i < 2; i++) {
        const char *name = i ? "well" : "hung";
        api_delete_pod(&w, name, 30);
        world_run(&w, 1000);
        rt_exit(&w, name, 0);
        world_run(&w, 3000);
        assert_int_equal(was_reported("Succeeded"), i == 1);
        assert_true(was_reported("Failed"));
    }
}

static void an_init_container_that_ends_for_a_new_sandbox_runs_again(void **state)
{
    (void)state;
    start("p", "'restartPolicy':'Never','initContainers':[{'name':'init','image':'i'}],", "");
    api_give_range(&w, "10.244.9.0/24");
    world_run(&w, 3000);
    assert_int_equal(signals("init", 15), 1);
    rt_exit(&w, "init", 0);
    world_run(&w, 15 * 1000);
    assert_string_equal(STATUS("p", "phase"), "Pending");
    assert_true(rt_container(&w, "init")->running);
}

static void the_reason_is_stored_before_the_hook_runs(void **state)
{
    (void)state;
    start("p", "", ",'lifecycle':{'preStop':{'sleep':{'seconds':9}}},'livenessProbe':" CHECK);
    assert_int_equal(signals("p", 15), 0);
    assert_int_not_equal(rt_container(&w, "p")->stop_reason, 0);
}

static void sidecars_get_their_hook_at_once_and_their_signal_in_turn(void **state)
{
    (void)state;
    start("p", SIDECARS, "");
    api_delete_pod(&w, "p", 10);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "exec /hook"), 1);
    assert_int_equal(signals("second", 15), 0);
    rt_exit(&w, "p", 0);
    world_run(&w, 8500);
    assert_int_equal(signals("second", 15), 1);
    assert_int_equal(signals("first", 15), 0);
    world_run(&w, 2000);
    assert_int_equal(signals("second", 9), 1);
    assert_int_equal(signals("first", 15), 1);
    assert_int_equal(signals("first", 9), 0);
    world_run(&w, 1000);
    assert_int_equal(signals("first", 9), 1);
}

static void without_a_grace_period_there_are_still_a_hook_and_a_signal(void **state)
{
    (void)state;
    start("p", "", HOOK("preStop"));
    api_delete_pod(&w, "p", 0);
    world_run(&w, 1900);
    assert_int_equal(rt_count(&w, "exec /hook"), 1);
    assert_int_equal(signals("p", 15), 1);
    assert_int_equal(signals("p", 9), 0);
    world_run(&w, 500);
    assert_int_equal(signals("p", 9), 1);
}

static void a_failed_post_start_hook_leaves_the_pods_grace_period(void **state)
{
    (void)state;
    w.rt.keep_execs = true;
    start("p", "", HOOK("postStart"));
    change("p", "PeriodSeconds\":30", "PeriodSeconds\":90");
    w.rt.keep_execs = false;
    rt_exec_exit(&w, 1);
    world_run(&w, 85 * 1000);
    assert_int_equal(signals("p", 9), 0);
    world_run(&w, 6000);
    assert_int_equal(signals("p", 9), 1);
}

static void a_pod_runs_until_its_sidecars_have_stopped(void **state)
{
    (void)state;
    start("p", ON_FAILURE SIDECARS, "");
    rt_exit(&w, "p", 0);
    world_run(&w, 29 * 1000);
    assert_string_equal(STATUS("p", "phase"), "Running");
    world_run(&w, 5000);
    assert_string_equal(STATUS("p", "phase"), "Succeeded");
}

static void a_pod_that_ends_during_a_back_off_shows_the_last_exit(void **state)
{
    (void)state;
    start("p", "'activeDeadlineSeconds':6,", "");
    rt_exit(&w, "p", 1);
    world_run(&w, 1000);
    rt_exit(&w, "p", 2);
    world_run(&w, 7000);
    assert_string_equal(STATUS("p", "containerStatuses.0.state.terminated.exitCode"), "2");
}

static void a_long_termination_message_is_read_from_its_end_and_cut_to_its_share(void **state)
{
    (void)state;
    start("p", ON_FAILURE SIDECARS, "},{'name':'fourth','image':'i'");
    w.rt.termination = arena_printf(&a, "lost%-4096s", "kept");
    rt_exit(&w, "p", 0);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p", "containerStatuses.0.state.terminated.message"),
                        arena_printf(&a, "%-3072s", "kept"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_pod_waits_for_a_vanished_one_of_its_name),
        T(a_pod_waits_for_one_that_a_restore_stops_on_its_volume),
        T(the_reason_decides_about_a_restart_after_a_clean_exit),
        T(a_pod_that_is_deleted_after_a_failed_probe_does_not_succeed),
        T(an_init_container_that_ends_for_a_new_sandbox_runs_again),
        T(the_reason_is_stored_before_the_hook_runs),
        T(sidecars_get_their_hook_at_once_and_their_signal_in_turn),
        T(without_a_grace_period_there_are_still_a_hook_and_a_signal),
        T(a_failed_post_start_hook_leaves_the_pods_grace_period),
        T(a_pod_runs_until_its_sidecars_have_stopped),
        T(a_pod_that_ends_during_a_back_off_shows_the_last_exit),
        T(a_long_termination_message_is_read_from_its_end_and_cut_to_its_share),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
