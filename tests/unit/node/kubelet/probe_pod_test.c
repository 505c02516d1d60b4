/* The pod with which trials check the node. */
#include <unistd.h>

#include "lib/port/probe_image.h"
#include "resources_fixture.h"

#define MIRROR() api_get(&w, "pods", "kube-node-lease", "keelson-probe-n1")

static const char *load_error;

static void load(void *self, int fd, runtime_image_fn *done, void *ctx)
{
    (void)self;
    close(fd);
    done(ctx, &(struct runtime_result){load_error ? -E_NO_SPACE : 0, load_error ? load_error : ""},
         &(struct runtime_image){.id = "sha256:loaded", .config_json = STR("{}")});
}

static int start(void **state)
{
    static struct runtime_ops ops;
    setup(state);
    ops = *w.rt.runtime.ops;
    ops.image_load = load;
    w.rt.runtime.ops = &ops;
    load_error = NULL;
    return 0;
}

static int last_rc;

/* Polls for longer than any back-off here, and returns the failure or "". */
static const char *check(void)
{
    struct err err;
    int rc = 0;
    for (int i = 0; i < 8; i++) {
        world_run(&w, 5000);
        rc = node_probe_pod_start(w.node, &err);
    }
    last_rc = rc;
    return rc < 0 ? arena_strdup(&a, err.text) : "";
}

static const char *after_exit(int code, const char *message)
{
    assert_true(rt_container(&w, "probe")->running);
    w.rt.termination = message;
    rt_exit(&w, "probe", code);
    return check();
}

static void pass(void)
{
    assert_string_equal(after_exit(0, rt_container(&w, "probe")->pod_uid), "");
}

static void each_failure_has_its_cause_until_the_container_passes(void **state)
{
    (void)state;
    w.rt.pod_error = "no veth";
    load_error = "no space";
    w.rt.create_error = "no overlay";
    w.rt.start_error = "no seccomp";
    assert_string_equal(check(),
                        "a pod does not get its network: Failed to create pod sandbox: no veth");
    w.rt.pod_error = NULL;
    assert_string_equal(check(), "a container does not start: no space");
    load_error = NULL;
    assert_string_equal(check(), "a container does not start: no overlay");
    w.rt.create_error = NULL;
    assert_string_equal(check(), "a container does not start: no seccomp");
    w.rt.start_error = NULL;
    assert_string_not_equal(check(), "");
    assert_string_equal(after_exit(139, NULL), "a container fails with exit code 139 (Error)");
    assert_string_equal(after_exit(PROBE_LOOKUP_FAILED, "no DNS"), "no DNS");
    assert_int_equal(last_rc, -E_NOT_FOUND);
    assert_string_equal(after_exit(PROBE_CONNECT_FAILED, "no route"), "no route");
    assert_int_equal(last_rc, -E_UNAVAILABLE);
    assert_string_equal(after_exit(PROBE_VOLUME_FAILED, "no volume"), "no volume");
    assert_int_equal(last_rc, -E_AGAIN);
    assert_non_null(strstr(after_exit(0, "another"), "without the data from its volumes"));
    pass();
}

static void it_runs_its_own_image_and_leaves_nothing(void **state)
{
    (void)state;
    check();
    assert_string_equal(rt_container(&w, "probe")->image_id, "sha256:loaded");
    pass();
    assert_non_null(strstr(MIRROR(), "Succeeded"));
    node_probe_pod_stop(w.node);
    world_run(&w, 500);
    assert_null(MIRROR());
    assert_int_equal(rt_count(&w, "image_remove sha256:loaded"), 1);
    assert_string_not_equal(check(), "");
    pass();
}

static void a_result_from_before_a_restart_does_not_count(void **state)
{
    (void)state;
    check();
    pass();
    world_restart_node(&w);
    assert_string_not_equal(check(), "");
    pass();
}

static void it_needs_no_room_and_takes_none(void **state)
{
    (void)state;
    w.node->o.max_pods = 1;
    run("first", "", "");
    check();
    assert_true(rt_container(&w, "first")->running);
    w.node->o.max_pods = 2;
    run("second", "", "");
    assert_string_equal(STATUS("second", "phase"), "Running");
    pass();
}

static bool reports_failure(void)
{
    return strstr(api_get(&w, "nodes", "", "n1"), "ProbePodFailed");
}

static void a_node_reports_that_no_container_starts_until_one_does(void **state)
{
    (void)state;
    w.rt.create_error = "no overlay";
    world_run(&w, 60000);
    assert_int_equal(rt_count(&w, "pod_create"), 0);
    run("first", "", "");
    world_run(&w, 35000);
    assert_true(reports_failure());
    assert_non_null(strstr(api_get(&w, "nodes", "", "n1"), "does not start: no overlay"));
    w.rt.create_error = NULL;
    world_run(&w, 60000);
    assert_false(reports_failure());
    assert_null(MIRROR());
}

static void a_broken_pod_causes_one_check_and_no_report(void **state)
{
    (void)state;
    w.rt.start_error = "no such file";
    run("first", "'restartPolicy':'Never',", "");
    w.rt.start_error = NULL;
    for (int i = 0; i < 30; i++) {
        world_run(&w, 5000);
        assert_false(reports_failure());
    }
    assert_int_equal(rt_count(&w, "pod_create"), 2);
    assert_null(MIRROR());
}

static void expect_report(const char *text)
{
    world_run(&w, 11000);
    assert_non_null(strstr(api_get(&w, "nodes", "", "n1"), text));
}

static void a_node_reports_pods_that_no_longer_fit(void **state)
{
    (void)state;
    run("first", "", ",'resources':{'requests':{'cpu':'100m','memory':'1Mi'}}");
    run("second", "", "");
    const struct node_options before = w.node->o;
    w.node->o.reserved_memory_bytes = before.memory_bytes;
    expect_report("1024Ki of memory, and 0Ki");
    w.node->o = before;
    w.node->o.reserved_cpu_milli = before.cpu_milli - 99;
    expect_report("100m of cpu, and 99m");
    w.node->o = before;
    w.node->o.max_pods = 1;
    expect_report("it runs 2, and pods.max_pods is 1");
    w.node->o.max_pods = 2;
    check();
    expect_report("PodsFit");
    world_run(&w, 3 * TICK_MS); /* from here on, the Node is quiet before each change */
    w.node->o.max_pods = 1;
    expect_report("PodsDoNotFit");
    world_run(&w, 3 * TICK_MS);
    api_delete_pod(&w, "second", 0);
    expect_report("PodsFit");
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, start, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_node_reports_that_no_container_starts_until_one_does),
        TEST(a_node_reports_pods_that_no_longer_fit),
        TEST(a_broken_pod_causes_one_check_and_no_report),
        TEST(each_failure_has_its_cause_until_the_container_passes),
        TEST(it_runs_its_own_image_and_leaves_nothing),
        TEST(a_result_from_before_a_restart_does_not_count),
        TEST(it_needs_no_room_and_takes_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
