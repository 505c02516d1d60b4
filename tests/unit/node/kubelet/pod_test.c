/* The life of pods: from binding to deletion, restarts, failures. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>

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

static const char one[] = "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]";

static void registers_the_node_and_renews_its_lease(void **state)
{
    (void)state;
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.conditions.3.type"), "Ready");
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.conditions.3.status"), "True");
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.capacity.cpu"), "4");
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.capacity.memory"), "8Gi");
    assert_string_equal(api_text(&w, &a, "leases", "kube-node-lease", "n1", "spec.leaseDurationSeconds"), "40");
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.images"), "[{\"names\":[\"reg/img:1\"],\"sizeBytes\":4096}]");
    assert_true(api_has_event(&w, "NodeReady", "n1"));
    unsigned before = api_count(&w, "PATCH", "/leases/");
    world_run(&w, 60 * 1000);
    unsigned renewals = api_count(&w, "PATCH", "/leases/") - before;
    assert_in_range(renewals, 5, 7);
    struct node_counts counts;
    node_count(w.node, &counts);
    assert_true(counts.registered);
}

/* What the API has of an object, with one text in it replaced. */
static void after_a_silence_node_and_pods_are_ready_again(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 30 * 1000);
    assert_string_equal(STATUS("p1", "conditions.2.type"), "Ready");
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True");
    const char *since = STATUS("p1", "conditions.2.lastTransitionTime");
    unsigned before = api_count(&w, "PATCH", "/pods/p1/status");
    /* The control plane, which did not hear this node, marks both. */
    api_replace(&w, &a, "nodes", "", "n1", "\"type\":\"Ready\",\"status\":\"True\"", "\"type\":\"Ready\",\"status\":\"Unknown\"");
    api_replace(&w, &a, "pods", "default", "p1", "\"type\":\"Ready\",\"status\":\"True\"",
            "\"type\":\"Ready\",\"status\":\"False\"");
    world_run(&w, 12 * 1000);
    assert_string_equal(api_text(&w, &a, "nodes", "", "n1", "status.conditions.3.status"), "True");
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True");
    assert_string_not_equal(STATUS("p1", "conditions.2.lastTransitionTime"), since);
    assert_int_equal(api_count(&w, "PATCH", "/pods/p1/status"), before + 1);
}

static void a_deleted_node_object_is_made_again(void **state)
{
    (void)state;
    api_remove(&w, "nodes", "", "n1");
    world_run(&w, 6 * 60 * 1000);
    assert_non_null(api_get(&w, "nodes", "", "n1"));
}

#define READY(path) api_text(&w, &a, "nodes", "", "n1", "status.conditions.3." path)

static void without_a_range_only_host_network_pods_run(void **state)
{
    (void)state;
    world_done(&w);
    world_init(&w);
    w.api.pod_range = NULL;
    world_start_node(&w);
    api_put_pod(&w, "p1", one);
    api_put_pod(&w, "h1", "\"hostNetwork\":true,\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]");
    world_run(&w, 5000);
    assert_string_equal(READY("status"), "False");
    assert_string_equal(READY("reason"), "KubeletNotReady");
    assert_string_equal(READY("message"), "container runtime network not ready: NetworkReady=false "
                                          "reason:NetworkPluginNotReady message:the node has no podCIDR yet");
    assert_string_equal(STATUS("h1", "phase"), "Running");
    assert_string_equal(STATUS("p1", "phase"), "Pending");
    assert_true(api_has_event(&w, "NetworkNotReady", "network is not ready"));
    assert_false(api_has_event(&w, "NodeReady", "n1"));
    assert_int_equal(rt_count(&w, "network_setup"), 0);
    api_give_range(&w, "10.244.3.0/24");
    world_run(&w, 1000);
    assert_string_equal(READY("status"), "True");
    assert_true(api_has_event(&w, "NodeReady", "n1"));
    assert_int_equal(rt_count(&w, "network_setup 10.244.3.0/24"), 1);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(STATUS("p1", "podIP"), "10.244.3.2");
}

static void pods_move_to_a_new_pod_cidr(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "podIP"), "10.244.0.2");
    api_remove(&w, "nodes", "", "n1");
    w.api.pod_range = "10.244.9.0/24";
    world_run(&w, 6 * 60 * 1000); /* registered anew */
    api_put_pod(&w, "p2", one);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "network_setup 10.244.9.0/24"), 1);
    assert_string_equal(STATUS("p1", "podIP"), "10.244.9.2");
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(STATUS("p2", "podIP"), "10.244.9.3");
    assert_true(api_has_event(&w, "SandboxChanged", "pod CIDR has changed"));
    assert_int_equal(rt_count(&w, "pod_stop"), 1);
    assert_int_equal(rt_count(&w, "pod_remove"), 0); /* which would delete its emptyDir volumes */
}

static void a_bound_pod_is_run_and_reported(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(STATUS("p1", "podIP"), "10.244.0.2");
    assert_string_equal(STATUS("p1", "hostIP"), "192.168.1.5");
    assert_string_equal(STATUS("p1", "qosClass"), "BestEffort");
    assert_string_equal(STATUS("p1", "conditions.2.type"), "Ready");
    assert_string_equal(STATUS("p1", "conditions.2.status"), "True");
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "true");
    assert_string_equal(STATUS("p1", "containerStatuses.0.imageID"), "reg/img@sha256:beef");
    assert_memory_equal(STATUS("p1", "containerStatuses.0.containerID"), "keelson://", 10);
    assert_in_range(api_count(&w, "PATCH", "/pods/p1/status"), 2, 3);
    assert_true(api_has_event(&w, "Pulled", "already present"));
    assert_true(api_has_event(&w, "Created", "app"));
    assert_true(api_has_event(&w, "Started", "spec.containers{app}"));
    assert_int_equal(rt_count(&w, "pod_create uid-p1 cgroup=besteffort/poduid-p1 hostname=p1"), 1);
    assert_non_null(strstr(buf_cstr(&w.rt.log), "nameserver 10.96.0.10"));
    assert_non_null(strstr(buf_cstr(&w.rt.log), "10.244.0.2\tp1"));
}

static void a_deleted_pod_is_stopped_cleared_up_and_deleted(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    api_delete_pod(&w, "p1", 30);
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "container_kill app 15"), 1);
    assert_int_equal(rt_count(&w, "container_kill app 9"), 0);
    assert_int_equal(rt_count(&w, "pod_remove uid-p1"), 1);
    assert_null(api_get(&w, "pods", "default", "p1"));
    assert_true(api_has_event(&w, "Killing", "Stopping container app"));
    struct node_counts counts;
    node_count(w.node, &counts);
    assert_int_equal(counts.pods, 0);
}

static void what_does_not_die_is_killed_again_now_and_then(void **state)
{
    (void)state;
    api_put_pod(&w, "p", one);
    world_run(&w, 2000);
    w.rt.ignore_kill = true;
    api_delete_pod(&w, "p", 0);
    for (int i = 0; i < 50; i++)
        world_run(&w, 100);
    unsigned kills = rt_count(&w, "container_kill app 9");
    if (kills < 1 || kills > 4)
        fail_msg("%u kills in 5 s", kills);
    w.rt.ignore_kill = false;
    world_run(&w, 20000);
    assert_null(api_get(&w, "pods", "default", "p"));
}

static void what_ignores_its_signal_is_killed_after_the_grace(void **state)
{
    (void)state;
    w.rt.ignore_term = true;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    api_delete_pod(&w, "p1", 5);
    world_run(&w, 4500);
    assert_int_equal(rt_count(&w, "container_kill app 9"), 0);
    world_run(&w, 1500);
    assert_int_equal(rt_count(&w, "container_kill app 9"), 1);
    assert_null(api_get(&w, "pods", "default", "p1"));
}

static void the_longest_grace_period_does_not_overflow(void **state)
{
    (void)state;
    w.rt.ignore_term = true;
    api_put(&w, "pods", "default", "p1",
            "{\"metadata\":{\"name\":\"p1\",\"namespace\":\"default\",\"uid\":\"uid-p1\"},"
            "\"spec\":{\"nodeName\":\"n1\",\"terminationGracePeriodSeconds\":9223372036854775807,"
            "\"containers\":[{\"name\":\"app\",\"image\":\"reg/img:1\"}]}}");
    world_run(&w, 1000);
    api_remove(&w, "pods", "default", "p1");
    world_run(&w, 60000);
    assert_int_equal(rt_count(&w, "container_kill app 15"), 1);
    assert_int_equal(rt_count(&w, "container_kill app 9"), 0);
}

static void a_shorter_grace_overtakes_the_first(void **state)
{
    (void)state;
    w.rt.ignore_term = true;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    api_delete_pod(&w, "p1", 30);
    world_run(&w, 1000);
    api_delete_pod(&w, "p1", 0);
    world_run(&w, 1500);
    assert_null(api_get(&w, "pods", "default", "p1"));
}

static void a_pod_that_vanishes_from_the_api_is_stopped_and_forgotten(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    api_remove(&w, "pods", "default", "p1");
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "pod_remove uid-p1"), 1);
    assert_int_equal(api_count(&w, "DELETE", "/pods/p1"), 0);
}

static void a_crash_is_restarted_at_once_and_then_with_doubling_back_off(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    rt_exit(&w, "app", 3);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p1", "containerStatuses.0.lastState.terminated.exitCode"), "3");
    assert_string_equal(STATUS("p1", "containerStatuses.0.lastState.terminated.reason"), "Error");
    rt_exit(&w, "app", 3);
    world_run(&w, 5000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "CrashLoopBackOff");
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(STATUS("p1", "conditions.2.status"), "False");
    assert_true(api_has_event(&w, "BackOff", "Back-off restarting failed container app"));
    assert_int_equal(rt_count(&w, "container_start app"), 2);
    world_run(&w, 6000);
    assert_int_equal(rt_count(&w, "container_start app"), 3);
    rt_exit(&w, "app", 3);
    world_run(&w, 19000);
    assert_int_equal(rt_count(&w, "container_start app"), 3);
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "container_start app"), 4);
    assert_int_equal(rt_count(&w, "container_remove app attempt=0"), 1);
    world_run(&w, 601 * 1000); /* it ran long enough: the back-off is forgotten */
    rt_exit(&w, "app", 3);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start app"), 5);
}

static void back_off_ends_at_five_minutes(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    for (int i = 0; i < 9; i++) {
        rt_exit(&w, "app", 1);
        world_run(&w, 302 * 1000);
        assert_true(rt_container(&w, "app")->running);
    }
}

static void restart_policy_never_ends_the_pod(void **state)
{
    (void)state;
    api_put_pod(&w, "good", "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"g\",\"image\":\"i\"}]");
    api_put_pod(&w, "bad", "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"b\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    w.rt.termination = "it is over";
    rt_exit(&w, "g", 0);
    rt_exit(&w, "b", 2);
    world_run(&w, 1000);
    assert_string_equal(STATUS("good", "phase"), "Succeeded");
    assert_string_equal(STATUS("good", "containerStatuses.0.state.terminated.reason"), "Completed");
    assert_string_equal(STATUS("good", "containerStatuses.0.state.terminated.message"), "it is over");
    assert_string_equal(STATUS("good", "conditions.2.reason"), "PodCompleted");
    assert_string_equal(STATUS("bad", "phase"), "Failed");
    assert_string_equal(STATUS("bad", "containerStatuses.0.state.terminated.exitCode"), "2");
    assert_int_equal(rt_count(&w, "pod_remove"), 0); /* logs stay until the pod is deleted */
}

static void on_failure_restarts_only_failures(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"restartPolicy\":\"OnFailure\",\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "app", 1);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
    rt_exit(&w, "app", 0);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "phase"), "Succeeded");
}

static void a_container_s_own_policy_and_rules_come_before_the_pod_s(void **state)
{
    static const char rules[] = "\"restartPolicy\":\"Never\",\"restartPolicyRules\":[{\"action\":\"Restart\","
                                "\"exitCodes\":{\"operator\":\"In\",\"values\":[42]}}]";
    (void)state;
    api_put_pod(&w, "p1", arena_printf(&a, "\"containers\":[{\"name\":\"once\",\"image\":\"i\",\"restartPolicy\":\"Never\"},"
                                           "{\"name\":\"ruled\",\"image\":\"i\",%s}]", rules));
    world_run(&w, 1000);
    rt_exit(&w, "once", 1);
    rt_exit(&w, "ruled", 42);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start once"), 1);
    assert_int_equal(rt_count(&w, "container_start ruled"), 2);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    rt_exit(&w, "ruled", 1);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start ruled"), 2);
    assert_string_equal(STATUS("p1", "phase"), "Failed");
}

static void a_pod_s_own_resources_bound_it(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"resources\":{\"requests\":{\"cpu\":\"1\",\"memory\":\"1Gi\"},\"limits\":{\"cpu\":\"2\",\"memory\":\"1Gi\"}},"
                          "\"containers\":[{\"name\":\"app\",\"image\":\"i\"},{\"name\":\"more\",\"image\":\"i\"}]");
    api_put_pod(&w, "p2", "\"resources\":{\"requests\":{\"cpu\":\"50\"}},\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "pod_limits {\"cpu\":{\"shares\":1024,\"quota\":200000,\"period\":100000},"
                                  "\"memory\":{\"limit\":1073741824}"), 1);
    assert_string_equal(STATUS("p1", "qosClass"), "Burstable");
    assert_string_equal(STATUS("p2", "reason"), "OutOfcpu");
}

static void overhead_gives_a_best_effort_pod_no_cpu_shares(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"overhead\":{\"cpu\":\"250m\"},\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "pod_limits {\"cpu\":{\"shares\":2}"), 1);
}

static void another_image_replaces_the_container(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    world_restart_node(&w);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_kill"), 0);
    w.rt.image_missing = true;
    w.rt.pull_error = "no such tag";
    api_replace(&w, &a, "pods", "default", "p1", "reg/img:1", "reg/img:typo");
    world_run(&w, 500); /* it is stopped at once, and reported with what follows */
    assert_true(rt_count(&w, "container_kill") > 0);
    assert_string_equal(STATUS("p1", "containerStatuses.0.ready"), "true");
    world_run(&w, 100 * 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "ImagePullBackOff");
    w.rt.pull_error = NULL;
    api_replace(&w, &a, "pods", "default", "p1", "reg/img:typo", "reg/img:2");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.image"), "reg/img:2");
    assert_int_equal(rt_count(&w, "container_start app"), 2);
}

static void more_pods_may_end_than_there_are_addresses(void **state)
{
    (void)state;
    for (int i = 0; i < 260; i++) {
        api_put_pod(&w, arena_printf(&a, "j%d", i), arena_printf(&a, "\"restartPolicy\":\"Never\",%s", one));
        world_run(&w, 50);
        assert_true(rt_container(&w, "app")->running);
        rt_exit(&w, "app", 0);
    }
    world_run(&w, 1000);
    world_restart_node(&w);
    world_run(&w, 1000);
    assert_string_equal(STATUS("j0", "podIPs.0.ip"), "10.244.0.2");
    assert_string_equal(STATUS("j0", "containerStatuses.0.state.terminated.reason"), "Completed");
    assert_int_equal(rt_count(&w, "pod_remove"), 0);
}

static void a_directory_is_no_device(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"volumes\":[{\"name\":\"v\",\"emptyDir\":{}}],"
                          "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"volumeDevices\":[{\"name\":\"v\"}]}]");
    world_run(&w, 1000);
    assert_non_null(strstr(STATUS("p1", "containerStatuses.0.state.waiting.message"), "volumeMode Filesystem"));
    assert_int_equal(rt_count(&w, "container_create"), 0);
}

static void init_containers_run_in_order_before_the_others(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"initContainers\":[{\"name\":\"i1\",\"image\":\"i\"},{\"name\":\"i2\",\"image\":\"i\"}],"
                          "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start i1"), 1);
    assert_int_equal(rt_count(&w, "container_start i2"), 0);
    assert_string_equal(STATUS("p1", "phase"), "Pending");
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "PodInitializing");
    assert_string_equal(STATUS("p1", "initContainerStatuses.1.state.waiting.reason"), "PodInitializing");
    assert_string_equal(STATUS("p1", "conditions.1.reason"), "ContainersNotInitialized");
    rt_exit(&w, "i1", 1);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start i1"), 2);
    rt_exit(&w, "i1", 0);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start i2"), 1);
    assert_int_equal(rt_count(&w, "container_start app"), 0);
    rt_exit(&w, "i2", 0);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_start app"), 1);
    assert_string_equal(STATUS("p1", "conditions.1.status"), "True");
    assert_string_equal(STATUS("p1", "phase"), "Running");
}

static void a_failed_init_container_with_never_fails_the_pod(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"restartPolicy\":\"Never\",\"initContainers\":[{\"name\":\"i1\",\"image\":\"i\"}],"
                          "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "i1", 1);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "phase"), "Failed");
    assert_int_equal(rt_count(&w, "container_start app"), 0);
}

static void sidecars_start_first_and_stop_last(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"restartPolicy\":\"Never\",\"initContainers\":[{\"name\":\"side\",\"image\":\"i\",\"restartPolicy\":\"Always\"}],"
                          "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_true(rt_container(&w, "side")->running);
    assert_true(rt_container(&w, "app")->running);
    rt_exit(&w, "side", 1);
    world_run(&w, 1000);
    assert_true(rt_container(&w, "side")->running);
    rt_exit(&w, "app", 0);
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "container_kill side 15"), 1);
    assert_string_equal(STATUS("p1", "phase"), "Succeeded");
}

#define APP "\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]"

static void an_ephemeral_container_runs_once_and_keeps_no_pod(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"restartPolicy\":\"OnFailure\"," APP);
    world_run(&w, 1000);
    api_put_pod(&w, "p1", "\"restartPolicy\":\"OnFailure\"," APP ",\"ephemeralContainers\":[{\"name\":\"debug\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_true(rt_container(&w, "debug")->running);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    rt_exit(&w, "debug", 1);
    world_run(&w, 60 * 1000);
    assert_false(rt_container(&w, "debug")->running);
    assert_int_equal(rt_count(&w, "container_start debug"), 1);
    assert_true(rt_container(&w, "app")->running);
    rt_exit(&w, "app", 0);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "phase"), "Succeeded");
}

static void a_missing_image_is_reported_and_tried_again(void **state)
{
    (void)state;
    w.rt.image_missing = true;
    w.rt.pull_error = "manifest unknown";
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "ErrImagePull");
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.message"), "manifest unknown");
    assert_true(api_has_event(&w, "Failed", "manifest unknown"));
    world_run(&w, 3000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "ImagePullBackOff");
    assert_string_equal(STATUS("p1", "phase"), "Pending");
    w.rt.pull_error = NULL;
    world_run(&w, 10000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_int_equal(rt_count(&w, "image_pull reg/img:1"), 2);
}

static void pull_policy_never_does_not_pull(void **state)
{
    (void)state;
    w.rt.image_missing = true;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"imagePullPolicy\":\"Never\"}]");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.waiting.reason"), "ErrImageNeverPull");
    assert_int_equal(rt_count(&w, "image_pull"), 0);
}

static void pull_policy_always_pulls_what_is_there(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"imagePullPolicy\":\"Always\"}]");
    world_run(&w, 1000);
    assert_int_equal(rt_count(&w, "image_pull i "), 1);
    assert_string_equal(STATUS("p1", "phase"), "Running");
}

static void deletion_during_a_pull_does_not_start_anything(void **state)
{
    (void)state;
    w.rt.image_missing = w.rt.hold_pulls = true;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    api_delete_pod(&w, "p1", 30);
    world_run(&w, 2000);
    assert_null(api_get(&w, "pods", "default", "p1"));
    w.rt.hold_pulls = false;
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "container_create"), 0);
}

static void a_start_that_fails_counts_as_a_run_that_ended(void **state)
{
    (void)state;
    w.rt.start_error = "exec /bin/nothing: no such file or directory";
    api_put_pod(&w, "p1", "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "phase"), "Failed");
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.terminated.exitCode"), "128");
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.terminated.reason"), "StartError");
    assert_true(api_has_event(&w, "Failed", "no such file"));
}

static void a_sandbox_that_fails_is_tried_again(void **state)
{
    (void)state;
    w.rt.pod_error = "no bridge";
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    assert_true(api_has_event(&w, "FailedCreatePodSandBox", "no bridge"));
    assert_true(rt_count(&w, "pod_remove uid-p1") > 0); /* nothing half-made stays */
    w.rt.pod_error = NULL;
    world_run(&w, 5000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
}

static void a_dead_sandbox_is_made_anew_with_all_its_containers(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    rt_kill_pod(&w, "uid-p1");
    world_run(&w, 2000);
    assert_int_equal(rt_count(&w, "pod_create uid-p1"), 2);
    assert_int_equal(rt_count(&w, "container_start app"), 2);
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p1", "podIP"), "10.244.0.2");
}

static void an_active_deadline_fails_the_pod(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"activeDeadlineSeconds\":20,\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 15000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    world_run(&w, 10000);
    assert_string_equal(STATUS("p1", "phase"), "Failed");
    assert_string_equal(STATUS("p1", "reason"), "DeadlineExceeded");
    assert_false(rt_container(&w, "app")->running);
}

static void what_does_not_fit_is_refused(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"containers\":[{\"name\":\"app\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"3\"}}}]");
    world_run(&w, 1000);
    api_put_pod(&w, "p2", "\"containers\":[{\"name\":\"app2\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"1500m\"}}}]");
    api_put_pod(&w, "p3", "\"nodeSelector\":{\"disk\":\"ssd\"},\"containers\":[{\"name\":\"app3\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "phase"), "Running");
    assert_string_equal(STATUS("p2", "phase"), "Failed");
    assert_string_equal(STATUS("p2", "reason"), "OutOfcpu");
    assert_string_equal(STATUS("p3", "reason"), "NodeAffinity");
    assert_int_equal(rt_count(&w, "pod_create"), 1);
    api_delete_pod(&w, "p2", 30);
    world_run(&w, 1000);
    assert_null(api_get(&w, "pods", "default", "p2"));
}

static void put_with_port(const char *name, int port, const char *protocol, const char *ip)
{
    api_put_pod(&w, name, arena_printf(&a, "\"containers\":[{\"name\":\"%s\",\"image\":\"i\",\"ports\":[{\"containerPort\":1,"
                                           "\"hostPort\":%d,\"protocol\":\"%s\",\"hostIP\":\"%s\"}]}]", name, port, protocol, ip));
    world_run(&w, 1000);
}

static void a_host_port_is_given_once(void **state)
{
    (void)state;
    put_with_port("first", 80, "TCP", "192.0.2.1");
    put_with_port("address", 80, "TCP", "192.0.2.2");
    put_with_port("protocol", 80, "UDP", "");
    put_with_port("number", 81, "TCP", "");
    assert_int_equal(rt_count(&w, "pod_create"), 4);
    put_with_port("same", 80, "TCP", "192.0.2.1");
    put_with_port("wider", 80, "TCP", "0.0.0.0");
    put_with_port("narrower", 81, "TCP", "192.0.2.1");
    assert_int_equal(rt_count(&w, "pod_create"), 4);
    assert_string_equal(STATUS("same", "reason"), "NodePorts");
    api_remove(&w, "pods", "default", "first");
    put_with_port("next", 80, "TCP", "192.0.2.1");
    assert_string_equal(STATUS("next", "phase"), "Running");
}

static void required_affinity_holds_without_the_scheduler(void **state)
{
#define DISK(operator)                                                                             \
    "\"affinity\":{\"nodeAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":{"         \
    "\"nodeSelectorTerms\":[{\"matchExpressions\":[{\"key\":\"disk\",\"operator\":\"" operator     \
    "\"}]}]}}},\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]"
    (void)state;
    api_put_pod(&w, "p1", DISK("Exists"));
    api_put_pod(&w, "p2", DISK("DoesNotExist"));
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "reason"), "NodeAffinity");
    assert_string_equal(STATUS("p2", "phase"), "Running");
}

static void an_api_outage_loses_neither_status_nor_events(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    w.api.down = true;
    rt_exit(&w, "app", 9);
    world_run(&w, 60000);
    w.api.down = false;
    world_run(&w, 61000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.restartCount"), "1");
    assert_string_equal(STATUS("p1", "containerStatuses.0.lastState.terminated.exitCode"), "9");
}

static void the_same_event_again_is_counted(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", one);
    world_run(&w, 1000);
    rt_exit(&w, "app", 1);
    world_run(&w, 20000);
    struct fake_object *o;
    bool found = false;
    LIST_EACH (o, &w.api.objects, link)
        found |= !strcmp(o->resource, "events") && strstr(o->json, "\"reason\":\"Started\"") && strstr(o->json, "\"count\":2");
    assert_true(found);
}

static void host_network_pods_have_the_node_s_address(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"hostNetwork\":true,\"containers\":[{\"name\":\"app\",\"image\":\"i\"}]");
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "podIP"), "192.168.1.5");
    assert_int_equal(rt_count(&w, "hostname=n1"), 1);
}

static void a_termination_message_may_come_from_the_log(void **state)
{
    (void)state;
    api_put_pod(&w, "p1", "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"app\",\"image\":\"i\","
                          "\"terminationMessagePolicy\":\"FallbackToLogsOnError\"}]");
    world_run(&w, 1000);
    rt_exit(&w, "app", 1);
    world_run(&w, 1000);
    assert_string_equal(STATUS("p1", "containerStatuses.0.state.terminated.message"), "first\nlast words\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(registers_the_node_and_renews_its_lease),
        T(after_a_silence_node_and_pods_are_ready_again),
        T(a_deleted_node_object_is_made_again),
        T(without_a_range_only_host_network_pods_run),
        T(pods_move_to_a_new_pod_cidr),
        T(a_bound_pod_is_run_and_reported),
        T(a_deleted_pod_is_stopped_cleared_up_and_deleted),
        T(what_does_not_die_is_killed_again_now_and_then),
        T(what_ignores_its_signal_is_killed_after_the_grace),
        T(the_longest_grace_period_does_not_overflow),
        T(a_shorter_grace_overtakes_the_first),
        T(a_pod_that_vanishes_from_the_api_is_stopped_and_forgotten),
        T(a_crash_is_restarted_at_once_and_then_with_doubling_back_off),
        T(back_off_ends_at_five_minutes),
        T(restart_policy_never_ends_the_pod),
        T(on_failure_restarts_only_failures),
        T(a_container_s_own_policy_and_rules_come_before_the_pod_s),
        T(a_pod_s_own_resources_bound_it),
        T(overhead_gives_a_best_effort_pod_no_cpu_shares),
        T(another_image_replaces_the_container),
        T(more_pods_may_end_than_there_are_addresses),
        T(a_directory_is_no_device),
        T(init_containers_run_in_order_before_the_others),
        T(a_failed_init_container_with_never_fails_the_pod),
        T(sidecars_start_first_and_stop_last),
        T(an_ephemeral_container_runs_once_and_keeps_no_pod),
        T(a_missing_image_is_reported_and_tried_again),
        T(pull_policy_never_does_not_pull),
        T(pull_policy_always_pulls_what_is_there),
        T(deletion_during_a_pull_does_not_start_anything),
        T(a_start_that_fails_counts_as_a_run_that_ended),
        T(a_sandbox_that_fails_is_tried_again),
        T(a_dead_sandbox_is_made_anew_with_all_its_containers),
        T(an_active_deadline_fails_the_pod),
        T(what_does_not_fit_is_refused),
        T(a_host_port_is_given_once),
        T(required_affinity_holds_without_the_scheduler),
        T(an_api_outage_loses_neither_status_nor_events),
        T(the_same_event_again_is_counted),
        T(host_network_pods_have_the_node_s_address),
        T(a_termination_message_may_come_from_the_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
