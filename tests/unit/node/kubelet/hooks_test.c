/* Hooks and probes in the life of a pod: what they begin, hold back and end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <unistd.h>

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

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define STATUS(pod, path) api_text(&w, &a, "pods", "default", pod, "status." path)

static void hooks_run_after_the_start_and_before_the_stop(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"lifecycle\":{"
                          "\"postStart\":{\"exec\":{\"command\":[\"/warm\"]}},\"preStop\":{\"sleep\":{\"seconds\":4}}}}]");
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "exec /warm"), 1);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    api_delete_pod(&w, "p1", 30);
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True"); /* it still serves */
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "container_kill app 15"), 1);
    assert_null(api_get(&w, "pods", "default", "p1"));
}

static void a_failing_post_start_hook_stops_the_container(void **state)
{
    (void)state;
    w.rt.exec_code = 1;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"lifecycle\":{"
                          "\"postStart\":{\"exec\":{\"command\":[\"/warm\"]}}}}]");
    world_run(&w, 500);
    assert_true(api_has_event(&w, "FailedPostStartHook", "exited with 1"));
    assert_true(rt_count(&w, "container_kill app 15") >= 1);
}

static void a_post_start_hook_holds_the_later_containers_back(void **state)
{
    (void)state;
    w.rt.keep_execs = true;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"proxy\",\"image\":\"i\",\"lifecycle\":{"
                          "\"postStart\":{\"exec\":{\"command\":[\"/wait\"]}}}},{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 5000);
    assert_int_equal(rt_count(&w, "exec /wait"), 1);
    assert_int_equal(rt_count(&w, "container_create"), 1);
    assert_string_equal(STATUS("p1", "containerStatuses.1.state.waiting.reason"), "ContainerCreating");
    rt_exec_exit(&w, 0);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start"), 2);
}

static void liveness_failures_restart_the_container(void **state)
{
    (void)state;
    w.rt.exec_code = 1;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"livenessProbe\":{\"exec\":{\"command\":"
                          "[\"/check\"]},\"periodSeconds\":5,\"failureThreshold\":2}}]");
    world_run(&w, 4000);
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "container_kill app 15"), 1);
    assert_true(api_has_event(&w, "Unhealthy", "Liveness probe failed"));
    assert_true(api_has_event(&w, "Killing", "failed liveness probe"));
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
}

static void kill_a_running_probe(void)
{
    w.rt.keep_execs = true;
    api_put_pod(&w, "p1", "\"restartPolicy\":\"OnFailure\",\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"livenessProbe\":"
                          "{\"exec\":{\"command\":[\"/check\"]},\"timeoutSeconds\":60,\"failureThreshold\":1}}]");
    world_run(&w, 12000);
    rt_exec_exit(&w, 137);
}

/* The kernel kills a container's other processes before it reports the exit of the first. */
static void a_probe_that_dies_with_its_container_does_not_fail_it(void **state)
{
    (void)state;
    w.rt.ignore_term = true;
    kill_a_running_probe();
    world_run(&w, 100);
    rt_exit(&w, "app", 0);
    world_run(&w, 5000);
    assert_string_equal(STATUS("p1", "phase"), "Succeeded");
}

static void a_probe_that_is_killed_alone_fails(void **state)
{
    (void)state;
    kill_a_running_probe();
    world_run(&w, 2000);
    assert_true(api_has_event(&w, "Unhealthy", "command exited with 137"));
    assert_int_equal(rt_count(&w, "container_kill app 15"), 1);
}

static void a_probe_that_cannot_be_started_says_nothing(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"livenessProbe\":{\"exec\":{\"command\":"
                          "[\"/check\"]},\"periodSeconds\":1,\"failureThreshold\":1}}]");
    w.rt.exec_error = "no such file: /check";
    world_run(&w, 10 * 1000);
    assert_true(api_has_event(&w, "Unhealthy", "Liveness probe errored and resulted in unknown state: no such file"));
    w.rt.exec_error = NULL;
    w.rt.keep_execs = true;
    world_run(&w, 1000);
    w.rt.events->connected(w.rt.events_ctx); /* the runtime starts anew while a probe runs */
    w.rt.keep_execs = false;
    close(w.rt.session_in);
    close(w.rt.session_out);
    close(w.rt.session_error);
    world_run(&w, 5000);
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "true");
}

/* While a pod ends only its readiness is asked, of all containers to their last moment. */
static void an_ending_pod_is_asked_whether_it_is_ready_and_nothing_else(void **state)
{
    static const char probes[] = "\"livenessProbe\":{\"exec\":{\"command\":[\"/live\"]},\"periodSeconds\":1,\"failureThreshold\":1},"
                                 "\"readinessProbe\":{\"exec\":{\"command\":[\"/ready\"]},\"periodSeconds\":1,\"failureThreshold\":1}}]";
    char spec[1024];
    (void)state;
    snprintf(spec, sizeof spec, "\"initContainers\":[{\"name\":\"side\",\"image\":\"i\",\"restartPolicy\":\"Always\",%s,"
                                "\"containers\":[{\"name\":\"app\",\"image\":\"i\",%s", probes, probes);
    api_put_pod(&w, "p1", spec);
    world_run(&w, 5000);
    w.rt.ignore_term = true;
    api_delete_pod(&w, "p1", 20);
    world_run(&w, 2000);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True");
    unsigned live = rt_count(&w, "exec /live"), ready = rt_count(&w, "exec /ready");
    world_restart_node(&w); /* nor after a restart of the role */
    world_run(&w, 3000);
    assert_int_equal(rt_count(&w, "exec /live"), live);
    assert_in_range(rt_count(&w, "exec /ready"), ready + 4, ready + 8);
    w.rt.exec_code = 1;
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "False");
    assert_int_equal(rt_count(&w, "container_kill side"), 0);
}

static void readiness_follows_its_probe(void **state)
{
    (void)state;
    w.rt.exec_code = 1;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"readinessProbe\":{\"exec\":{\"command\":"
                          "[\"/check\"]},\"periodSeconds\":2,\"failureThreshold\":2}}]");
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "False");
    assert_string_equal(STATUS("p1", "conditions.2.message"), "containers with unready status: [app]");
    w.rt.exec_code = 0;
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True");
    world_restart_node(&w); /* ready stays ready */
    world_run(&w, 500);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True");
    w.rt.exec_code = 1;
    world_run(&w, 6000);
    assert_string_equal(STATUS("p1", "conditions.2.status"), "False");
    assert_int_equal(rt_count(&w, "container_kill"), 0);
}

static void the_startup_probe_holds_the_others_back(void **state)
{
    (void)state;
    w.rt.exec_code = 1;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"startupProbe\":{\"exec\":{\"command\":[\"/up\"]},"
                          "\"periodSeconds\":2,\"failureThreshold\":5},\"livenessProbe\":{\"exec\":{\"command\":[\"/live\"]},\"periodSeconds\":1}}]");
    world_run(&w, 5000);
    assert_int_equal(rt_count(&w, "exec /live"), 0);
    assert_string_equal(STATUS("p1", "containerStatuses.0.started"), "false");
    w.rt.exec_code = 0;
    world_run(&w, 4000);
    assert_true(rt_count(&w, "exec /live") > 0);
    assert_string_equal(STATUS("p1", "containerStatuses.0.started"), "true");
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "true");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(hooks_run_after_the_start_and_before_the_stop),
        T(a_failing_post_start_hook_stops_the_container),
        T(a_post_start_hook_holds_the_later_containers_back),
        T(liveness_failures_restart_the_container),
        T(a_probe_that_dies_with_its_container_does_not_fail_it),
        T(a_probe_that_is_killed_alone_fails),
        T(a_probe_that_cannot_be_started_says_nothing),
        T(an_ending_pod_is_asked_whether_it_is_ready_and_nothing_else),
        T(readiness_follows_its_probe),
        T(the_startup_probe_holds_the_others_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
