/* Pods after a restart of the kubelet, and after a reboot. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "fake_world.h"

static struct world w;
static struct arena a;

static int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

#define T(f)              cmocka_unit_test_setup_teardown(f, setup, teardown)
#define STATUS(pod, path) api_text(&w, &a, "pods", "default", pod, "status." path)

static const char one[] = "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]";

static void a_restart_of_the_role_is_not_noticed_by_pods(void **state)
{
    (void)state;
    api_put_pod(&w, "p1",
                "\"initContainers\":[{\"name\":\"i1\",\"image\":\"i\"}],"
                "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "i1", 0);
    world_run(&w, 1000);
    unsigned starts = rt_count(&w, "container_start");
    const char *before = STATUS("p1", "containerStatuses");
    world_restart_node(&w);
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "container_start"), starts);
    assert_int_equal(rt_count(&w, "pod_create"), 1);
    assert_string_equal(STATUS("p1", "containerStatuses"), before);
    rt_exit(&w, "app", 1);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
    assert_int_equal(rt_count(&w, "container_start i1"), 1);
    api_put_pod(&w, "p2", one); /* addresses in use are known */
    world_run(&w, 1000);
    assert_string_equal(STATUS("p2", "podIP"), "10.244.0.3");
}

static void a_restart_keeps_both_runs_of_a_completed_container(void **state)
{
    (void)state;
    api_put_pod(
        &w, "p1",
        "\"restartPolicy\":\"OnFailure\",\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "app", 3);
    world_run(&w, 1000);
    rt_exit(&w, "app", 0);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.lastState.terminated.exitCode"), "3");
    const char *before = STATUS("p1", "containerStatuses");
    world_restart_node(&w);
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "containerStatuses"), before);
}

static void an_exit_while_the_role_was_away_is_seen(void **state)
{
    (void)state;
    api_put_pod(&w, "p1",
                "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    struct fake_container *c = rt_container(&w, "app");
    c->running = false;
    c->exited = true;
    c->code = 7;
    world_restart_node(&w);
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "phase"), "Failed");
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.terminated.exitCode"), "7");
}

static void reboot(void)
{
    struct fake_pod *p;
    struct fake_container *c;
    LIST_EACH (p, &w.rt.pods, link)
        p->removed = true;
    LIST_EACH (c, &w.rt.containers, link)
        c->removed = true;
    world_restart_node(&w);
    world_run(&w, 3000);
}

static void after_a_reboot_pods_run_again(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    api_put_pod(&w, "p2",
                "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"once\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    reboot();
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p2", "phase"), "Failed");
    assert_int_equal(rt_count(&w, "container_start once"), 1);
}

static void go_down(void *ctx)
{
    (void)ctx;
}

static bool says(const char *pod, const char *text)
{
    return strstr(api_get(&w, "pods", "default", pod), text) != NULL;
}

static void expect_undisturbed(const char *pod)
{
    assert_string_equal(STATUS(pod, "phase"), "Running");
    assert_false(says(pod, "\"Terminated\""));
    assert_false(says(pod, "node shutdown"));
    assert_false(says(pod, "DisruptionTarget"));
}

static void a_shutdown_is_reported_only_of_pods_that_have_ended(void **state)
{
    (void)state;
    api_put_pod(&w, "slow", one);
    api_put_pod(&w, "quick", "\"containers\":[{\"name\":\"quick\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    w.rt.ignore_term = w.rt.ignore_kill = true;
    node_shut_down(w.node, true, go_down);
    world_run(&w, 1000);
    rt_exit(&w, "quick", 143);
    world_run(&w, 60000);
    expect_undisturbed("slow");
    reboot();
    expect_undisturbed("slow");
    assert_string_equal(STATUS("slow", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("quick", "phase"), "Failed");
    assert_string_equal(STATUS("quick", "reason"), "Terminated");
    assert_true(says("quick", "TerminationByKubelet"));
}

static void a_container_that_never_started_ends_with_its_pod(void **state)
{
    (void)state;
    api_put_pod(&w, "p",
                "\"containers\":[{\"name\":\"app\",\"image\":\"i\","
                "\"envFrom\":[{\"configMapRef\":{\"name\":\"missing\"}}]}]");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p", "phase"), "Pending");
    node_shut_down(w.node, true, go_down);
    world_run(&w, 60000);
    reboot();
    assert_string_equal(STATUS("p", "phase"), "Failed");
    assert_string_equal(STATUS("p", "containerStatuses.0.state.terminated.reason"),
                        "ContainerStatusUnknown");
}

static void mark(const char *pod, const char *reason, const char *condition_reason)
{
    api_replace(
        &w, &a, "pods", "default", pod, "\"conditions\":[",
        arena_printf(&a,
                     "\"reason\":\"%s\",\"message\":\"node shutdown\",\"conditions\":[{"
                     "\"type\":\"DisruptionTarget\",\"status\":\"True\",\"reason\":\"%s\"},",
                     reason, condition_reason));
}

static void a_pod_that_runs_again_loses_what_an_earlier_release_reported(void **state)
{
    (void)state;
    api_put_pod(&w, "ours", one);
    api_put_pod(&w, "theirs", one);
    world_run(&w, 1000);
    mark("ours", "Terminated", "TerminationByKubelet");
    mark("theirs", "Custom", "EvictionByEvictionAPI");
    reboot();
    expect_undisturbed("ours");
    assert_string_equal(STATUS("theirs", "reason"), "Custom");
    assert_true(says("theirs", "EvictionByEvictionAPI"));
}

/* Without an event. The runtime still knows the dead sandbox and its containers. */
static void end_sandbox(int exit_code)
{
    struct fake_pod *p;
    struct fake_container *c = rt_container(&w, "app");
    c->running = false;
    c->exited = true;
    c->code = exit_code;
    LIST_EACH (p, &w.rt.pods, link)
        p->stopped = true;
}

static void a_pod_that_completed_before_a_reboot_does_not_run_again(void **state)
{
    (void)state;
    api_put_pod(&w, "p1",
                "\"restartPolicy\":\"Never\",\"hostNetwork\":true,"
                "\"initContainers\":[{\"name\":\"i1\",\"image\":\"i\"}],"
                "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "i1", 0);
    world_run(&w, 1000);
    end_sandbox(0);
    w.rt.termination_delay_ms = 1000;
    world_restart_node(&w);
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "pod_create"), 1);
    assert_string_equal(STATUS("p1", "phase"), "Succeeded");
    assert_string_equal(STATUS("p1", "initContainerStatuses.0.state.terminated.exitCode"), "0");
}

static bool any_patch_has(const char *text, unsigned skipped)
{
    const struct fake_request *r;
    LIST_EACH (r, &w.api.requests, link)
        if (cstr_eq(r->method, "PATCH") && strstr(r->path, "/pods/") &&
            (skipped ? !skipped-- : strstr(r->body, text) != NULL))
            return true;
    return false;
}

static void pods_deleted_during_a_reboot_keep_their_results(void **state)
{
    (void)state;
    api_put_pod(&w, "done",
                "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"once\",\"image\":\"i\"}]");
    api_put_pod(&w, "lost", one);
    world_run(&w, 1000);
    rt_exit(&w, "once", 0);
    world_run(&w, 3000);
    assert_string_equal(STATUS("done", "phase"), "Succeeded");
    const unsigned patches = api_count(&w, "PATCH", "/pods/");
    api_delete_pod(&w, "done", 30);
    api_delete_pod(&w, "lost", 30);
    reboot();
    assert_false(any_patch_has("\"waiting\"", patches));
    assert_true(any_patch_has("could not be located when the node restarted", patches));
    assert_null(api_get(&w, "pods", "default", "done"));
    assert_null(api_get(&w, "pods", "default", "lost"));
}

static void a_sandbox_that_died_while_the_runtime_was_down_is_replaced(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    end_sandbox(137);
    w.rt.events->connected(w.rt.events_ctx);
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "pod_create"), 2);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
}

static void a_failure_to_replace_a_sandbox_keeps_the_pods_files(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    end_sandbox(137);
    w.rt.pod_error = "the CNI plugin is not ready";
    world_restart_node(&w);
    world_run(&w, 3000);
    assert_true(api_has_event(&w, "FailedCreatePodSandBox", w.rt.pod_error));
    w.rt.pod_error = NULL;
    world_run(&w, 30000);
    assert_int_equal(rt_count(&w, "pod_remove"), 0);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
}

static void a_run_that_the_api_has_not_seen_is_probed_before_it_is_ready(void **state)
{
    (void)state;
    api_put_pod(&w, "p1",
                "\"containers\":[{\"name\":\"app\",\"image\":\"i\","
                "\"startupProbe\":{\"exec\":{\"command\":[\"check\"]}}}]");
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "true");
    w.api.down = true;
    w.rt.exec_code = 1;
    rt_exit(&w, "app", 1);
    world_run(&w, 1000);
    world_restart_node(&w);
    w.api.down = false;
    world_run(&w, 5000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "false");
}

static void after_a_reboot_init_containers_run_again_first(void **state)
{
    (void)state;
    api_put_pod(&w, "p1",
                "\"initContainers\":[{\"name\":\"i1\",\"image\":\"i\"},"
                "{\"name\":\"i2\",\"image\":\"i\"}],"
                "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "i1", 0);
    world_run(&w, 1000);
    rt_exit(&w, "i2", 0);
    world_run(&w, 1000);
    end_sandbox(137);
    for (int i = 0; i < 2; i++) { /* the second time, only the kubelet restarts */
        world_restart_node(&w);
        world_run(&w, 3000);
        assert_int_equal(rt_count(&w, "container_start i1"), 2);
        assert_int_equal(rt_count(&w, "container_start app"), 1);
        assert_string_equal(STATUS("p1", "conditions.1.reason"), "ContainersNotInitialized");
    }
    struct fake_container *c = rt_container(&w, "i1");
    c->running = false;
    c->exited = true;
    world_restart_node(&w); /* now no container runs, and the last run of i2 has succeeded */
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "container_start i1"), 2);
    assert_int_equal(rt_count(&w, "container_start i2"), 2);
    assert_int_equal(rt_count(&w, "container_start app"), 1);
    rt_exit(&w, "i2", 0);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
    assert_string_equal(STATUS("p1", "initContainerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p1", "phase"), "Running");
}

static void orphans_of_the_runtime_are_removed(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    api_remove(&w, "pods", "default", "p1");
    node_free(w.node);
    struct world *old = &w;
    (void)old;
    world_run(&w, 100);
    w.node = NULL;
    world_start_node(&w);
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "pod_remove uid-p1"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_restart_of_the_role_is_not_noticed_by_pods),
        T(a_restart_keeps_both_runs_of_a_completed_container),
        T(an_exit_while_the_role_was_away_is_seen),
        T(after_a_reboot_pods_run_again),
        T(a_shutdown_is_reported_only_of_pods_that_have_ended),
        T(a_container_that_never_started_ends_with_its_pod),
        T(a_pod_that_runs_again_loses_what_an_earlier_release_reported),
        T(a_pod_that_completed_before_a_reboot_does_not_run_again),
        T(pods_deleted_during_a_reboot_keep_their_results),
        T(a_sandbox_that_died_while_the_runtime_was_down_is_replaced),
        T(a_failure_to_replace_a_sandbox_keeps_the_pods_files),
        T(a_run_that_the_api_has_not_seen_is_probed_before_it_is_ready),
        T(after_a_reboot_init_containers_run_again_first),
        T(orphans_of_the_runtime_are_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
