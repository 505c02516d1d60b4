/* What the kubelet, health and trials make of the features that a host lacks. */
#include "kube/health/node.h"
#include "lib/codec/condition.h"
#include "lib/port/host_feature.h"
#include "resources_fixture.h"

static void lack(uint64_t set)
{
    const char *findings = "";
    for (int id = 0; id < HOST_FEATURES; id++)
        findings = arena_printf(&a, "%s%s\n", findings, set & HOST_BIT(id) ? "why" : "");
    w.rt.events->host_checked(w.rt.events_ctx, findings);
    world_run(&w, 2 * TICK_MS);
}

static const struct json *node(void)
{
    struct json *tree = NULL;
    assert_int_equal(
        json_parse(&a, arena_str(&a, str_of(api_get(&w, "nodes", "", "n1"))), NULL, &tree, NULL),
        0);
    return tree;
}

static struct health_report health(void)
{
    struct health_report report;
    health_report_init(&report, &a, 0);
    health_node_check(&report, node(), NULL);
    return report;
}

static void a_missing_controller_is_a_note_and_an_event_and_spares_the_others(void **state)
{
    (void)state;
    lack(HOST_BIT(HOST_CGROUP_MEMORY) | HOST_BIT(HOST_CGROUP_PIDS) | HOST_BIT(HOST_MODPROBE));
    assert_int_equal(json_count(health().problems), 0);
    assert_int_equal(json_count(health().notes), 2);
    assert_string_equal(json_path_cstr(json_first(health().notes), "message"),
                        "n1 lacks the memory cgroup controller (memory limits are not enforced), "
                        "the pids cgroup controller (PID limits are not enforced): why");
    run("cpu", "", ",'resources':{'limits':{'cpu':'500m'},'requests':{'memory':'1Mi'}}");
    assert_non_null(strstr(rt_container(&w, "cpu")->spec, "\"quota\":50000"));
    assert_false(api_has_event(&w, "HostFeatureMissing", ""));
    run("memory", "", ",'resources':{'limits':{'memory':'16Mi'}}");
    assert_true(api_has_event(&w, "HostFeatureMissing", "memory limits are not enforced"));

    const unsigned updates = rt_count(&w, "16777216");
    lack(0);
    assert_int_equal(json_count(health().notes), 0);
    assert_true(rt_count(&w, "16777216") > updates);
}

static unsigned writes(void)
{
    return api_count(&w, "PATCH", "/nodes/") + api_count(&w, "POST", "/events") +
           api_count(&w, "PATCH", "/events");
}

static void a_running_pod_is_warned_and_then_nothing_is_written(void **state)
{
    (void)state;
    run("p", "'resources':{'limits':{'cpu':'1'}},", "");
    lack(HOST_BIT(HOST_CGROUP_CPU));
    assert_true(api_has_event(&w, "HostFeatureMissing", "the cpu cgroup controller"));
    const unsigned before = writes();
    for (int i = 0; i < 8; i++)
        lack(HOST_BIT(HOST_CGROUP_CPU));
    assert_int_equal(writes(), before);
}

static void each_feature_in_use_reaches_health_and_disturbs_no_pod(void **state)
{
    (void)state;
    run("p", "", "");
    node_set_resolvers(w.node, &(struct net_addr){0}, 0, "");
    for (enum host_feature_id id = 0; id < HOST_FEATURES; id++) {
        const struct host_feature *f = host_feature_get(id);
        const bool used = id != HOST_IPVS && id != HOST_WIREGUARD && id != HOST_CGROUP_HUGETLB;
        lack(HOST_BIT(id));
        const struct health_report r = health();
        const struct json *found = json_first(f->severity == HOST_NOTE ? r.notes : r.problems);
        assert_int_equal(json_count(r.notes) + json_count(r.problems), used);
        assert_int_equal(strstr(json_path_cstr(found, "message"), f->name) != NULL, used);
        assert_true(condition_is_true(node(), "Ready") && rt_container(&w, "p")->running);
    }
}

static void a_name_server_from_elsewhere_makes_up_for_resolv_conf(void **state)
{
    (void)state;
    node_set_resolvers(w.node, &(struct net_addr){.family = 4, .ip = {192, 0, 2, 53}}, 1, "");
    lack(HOST_BIT(HOST_NAME_SERVER));
    assert_int_equal(json_count(health().notes), 0);
}

static void only_a_node_that_can_start_nothing_and_runs_nothing_is_not_ready(void **state)
{
    (void)state;
    lack(HOST_BIT(HOST_VETH));
    assert_true(condition_is_true(node(), "Ready"));
    lack(HOST_BIT(HOST_OVERLAY));
    const struct health_report r = health();
    assert_non_null(strstr(health_report_first(&r), "n1 is not Ready: the host lacks overlayfs"));
    lack(0);
    assert_true(condition_is_true(node(), "Ready"));
}

static void only_a_new_problem_fails_a_trial(void **state)
{
    static const enum host_feature_id ids[] = {HOST_CGROUP_MEMORY, HOST_VETH, HOST_OVERLAY};
    const struct json *complete = health_node_baseline(&a, node(), NULL);
    const struct json *of_0_3_0 = json_new(&a, JSON_OBJECT);
    (void)state;
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        lack(HOST_BIT(ids[i]));
        const struct json *n = node();
        assert_int_equal(health_node_compare(health_node_baseline(&a, n, NULL), n, NULL, NULL), 0);
        assert_int_equal(health_node_compare(of_0_3_0, n, NULL, NULL), 0);
        assert_int_equal(health_node_compare(complete, n, NULL, NULL) < 0, i > 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_missing_controller_is_a_note_and_an_event_and_spares_the_others),
        T(a_running_pod_is_warned_and_then_nothing_is_written),
        T(each_feature_in_use_reaches_health_and_disturbs_no_pod),
        T(a_name_server_from_elsewhere_makes_up_for_resolv_conf),
        T(only_a_node_that_can_start_nothing_and_runs_nothing_is_not_ready),
        T(only_a_new_problem_fails_a_trial),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
