/* Pods that leave tainted nodes, and pods whose node is gone or out of service. */
#include "objects_fixture.h"

#define NODES "/api/v1/nodes"
#define PODS "/api/v1/pods"
#define POD(name) "/api/v1/namespaces/ns/pods/" name

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

static const char *node(const char *name, const char *ready, const char *taints)
{
    static char text[2][1024];
    static unsigned turn;
    char *at = text[turn++ % 2];
    snprintf(at, sizeof text[0],
             "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"%s\",\"uid\":\"u-%s\",\"resourceVersion\":\"%u\"},"
             "\"spec\":{\"taints\":[%s]},\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"%s\"}]}}",
             name, name, 100 + turn, taints, ready);
    return at;
}

static const char *pod(const char *name, const char *node_name, const char *meta, const char *tolerations)
{
    static char text[8][512];
    static unsigned turn;
    char *at = text[turn++ % 8];
    snprintf(at, sizeof text[0],
             "{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"p-%s\","
             "\"resourceVersion\":\"%u\"%s},\"spec\":{\"nodeName\":\"%s\",\"tolerations\":[%s]},\"status\":{\"phase\":\"Running\"}}",
             name, name, 200 + turn, meta, node_name, tolerations);
    return at;
}

/* Seconds from the taint: the scripted clock begins at 2023-11-14T22:13:20Z. */
#define UNREACHABLE "{\"key\":\"node.kubernetes.io/unreachable\",\"effect\":\"NoExecute\",\"timeAdded\":\"2023-11-14T22:13:20Z\"}"
#define TOLERATES(key, more) "{\"key\":\"" key "\",\"operator\":\"Exists\",\"effect\":\"NoExecute\"" more "}"
#define FOR_300 TOLERATES("node.kubernetes.io/unreachable", ",\"tolerationSeconds\":300")

#define FOR_60 "{\"operator\":\"Exists\",\"tolerationSeconds\":60}"

static void begin(ctl_start_fn *start, const char *nodes, const char *pods)
{
    unit_open(&f);
    unit_start(&f, start);
    unit_list(&f, NODES, 100, nodes);
    unit_list(&f, PODS, 100, pods);
}

/* The condition is patched first, then the pod is deleted: as it is and no other. */
static void expect_end(const char *path, const char *status_part, const char *delete_part)
{
    char status[256];
    snprintf(status, sizeof status, "%s/status", path);
    assert_null(unit_write(&f, "DELETE", path));
    struct script_call *c = unit_write(&f, "PATCH", status);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"type\":\"DisruptionTarget\",\"status\":\"True\""));
    assert_non_null(strstr(c->body, status_part));
    script_answer(c, 200, "{}");
    unit_pass(&f, 1);
    c = unit_write(&f, "DELETE", path);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"preconditions\":{\"uid\":\"p-"));
    assert_non_null(strstr(c->body, delete_part));
    script_answer(c, 200, "{}");
    unit_pass(&f, 1);
}

static void seconds(int n)
{
    for (int i = 0; i < n; i++)
        unit_pass(&f, 1000);
}

static void a_pod_without_toleration_leaves_at_once(void **state)
{
    char pods[2048];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s,%s", pod("plain", "a", "", ""), pod("elsewhere", "b", "", ""),
             pod("stays", "a", "", TOLERATES("node.kubernetes.io/unreachable", "")));
    begin(taint_eviction_start, node("a", "Unknown", UNREACHABLE), pods);
    assert_null(unit_write(&f, "PATCH", POD("stays")));
    assert_null(unit_write(&f, "PATCH", POD("elsewhere")));
    expect_end(POD("plain"), "DeletionByTaintManager", "");
    assert_non_null(strstr(f.events, "Marking for deletion Pod ns/plain"));
}

static void tolerated_seconds_are_waited_and_the_first_toleration_counts(void **state)
{
    char pods[2048];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s", pod("long", "a", "", FOR_300 "," FOR_60), pod("short", "a", "", FOR_60 "," FOR_300));
    begin(taint_eviction_start, node("a", "Unknown", UNREACHABLE), pods);
    seconds(58);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
    seconds(2);
    expect_end(POD("short"), "DeletionByTaintManager", "");
    unit_event(&f, PODS, "DELETED", pod("short", "a", "", ""));
    seconds(230);
    assert_null(unit_write(&f, "PATCH", POD("long")));
    seconds(10);
    expect_end(POD("long"), "DeletionByTaintManager", "");
}

static void a_taint_that_is_taken_away_in_time_evicts_nobody(void **state)
{
    (void)state;
    begin(taint_eviction_start, node("a", "Unknown", UNREACHABLE), pod("p", "a", "", FOR_300));
    seconds(299);
    unit_event(&f, NODES, "MODIFIED", node("a", "True", ""));
    seconds(60);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
    assert_null(unit_write(&f, "DELETE", "/api/v1/namespaces"));
    assert_non_null(strstr(f.events, "Cancelling deletion of Pod ns/p"));
}

static void a_pod_that_tolerates_everything_first_stays(void **state)
{
    (void)state;
    begin(taint_eviction_start, node("a", "Unknown", UNREACHABLE), pod("p", "a", "", "{\"operator\":\"Exists\"}," FOR_60));
    seconds(90);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
}

static void a_new_taint_counts_from_its_arrival(void **state)
{
    (void)state;
    begin(taint_eviction_start, node("a", "True", ""), pod("p", "a", "", FOR_60));
    seconds(100);
    unit_event(&f, NODES, "MODIFIED", node("a", "Unknown", UNREACHABLE));
    seconds(58);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
    seconds(3);
    expect_end(POD("p"), "DeletionByTaintManager", "");
}

static void a_node_that_alternates_between_two_failures_keeps_the_deadline(void **state)
{
    (void)state;
    begin(taint_eviction_start, node("a", "Unknown", UNREACHABLE), pod("p", "a", "", FOR_60));
    seconds(50);
    unit_event(&f, NODES, "MODIFIED", node("a", "False", "{\"key\":\"node.kubernetes.io/not-ready\",\"effect\":\"NoExecute\"}"));
    seconds(11);
    expect_end(POD("p"), "DeletionByTaintManager", "");
}

static void a_pod_that_cannot_be_marked_holds_up_no_other(void **state)
{
    char pods[2048];
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s", pod("denied", "a", "", ""), pod("other", "a", "", ""));
    begin(taint_eviction_start, node("a", "Unknown", UNREACHABLE), pods);
    script_answer(unit_write(&f, "PATCH", POD("denied")), 403, "{}");
    expect_end(POD("other"), "DeletionByTaintManager", "");
}

static void every_taint_must_be_tolerated(void **state)
{
    (void)state;
    begin(taint_eviction_start, node("a", "True", UNREACHABLE ",{\"key\":\"mine\",\"value\":\"x\",\"effect\":\"NoExecute\"}"),
          pod("p", "a", "", FOR_300 ",{\"key\":\"mine\",\"operator\":\"Equal\",\"value\":\"y\"}"));
    expect_end(POD("p"), "DeletionByTaintManager", "");
}

/* ---- pods that nobody ends ---- */

static void pods_of_a_node_that_is_gone_are_deleted_after_a_while(void **state)
{
    char nodes[2048];
    (void)state;
    snprintf(nodes, sizeof nodes, "%s,%s", node("a", "True", ""), node("b", "True", ""));
    begin(pod_gc_start, nodes, pod("p", "a", "", ""));
    unit_event(&f, NODES, "DELETED", node("a", "True", ""));
    seconds(35);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
    seconds(10);
    expect_end(POD("p"), "\"phase\":\"Failed\"", "\"gracePeriodSeconds\":0");
}

static void a_node_that_comes_back_keeps_its_pods(void **state)
{
    (void)state;
    begin(pod_gc_start, node("a", "True", ""), pod("p", "a", "", ""));
    unit_event(&f, NODES, "DELETED", node("a", "True", ""));
    seconds(20);
    unit_event(&f, NODES, "ADDED", node("a", "True", ""));
    seconds(60);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
    assert_null(unit_write(&f, "DELETE", "/api/v1/namespaces"));
}

static void each_absence_of_a_node_has_its_own_quarantine(void **state)
{
    (void)state;
    begin(pod_gc_start, node("a", "True", ""), pod("p", "a", "", ""));
    unit_event(&f, NODES, "DELETED", node("a", "True", ""));
    unit_event(&f, NODES, "ADDED", node("a", "True", ""));
    seconds(35);
    unit_event(&f, NODES, "DELETED", node("a", "True", ""));
    seconds(35);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces"));
    seconds(10);
    expect_end(POD("p"), "node no longer exists", "\"gracePeriodSeconds\":0");
}

static void orphans_are_found_at_the_start(void **state)
{
    (void)state;
    begin(pod_gc_start, node("a", "True", ""), pod("p", "never-there", "", ""));
    seconds(45);
    expect_end(POD("p"), "node no longer exists", "\"gracePeriodSeconds\":0");
}

static void only_deleted_pods_of_a_node_out_of_service_are_dropped(void **state)
{
    char pods[2048];
    static const char taint[] = "{\"key\":\"node.kubernetes.io/out-of-service\",\"effect\":\"NoExecute\"}";
    (void)state;
    snprintf(pods, sizeof pods, "%s,%s", pod("going", "a", ",\"deletionTimestamp\":\"2023-11-14T22:13:20Z\"", ""),
             pod("there", "a", "", ""));
    begin(pod_gc_start, node("a", "True", taint), pods);
    assert_null(unit_write(&f, "PATCH", "/api/v1/namespaces")); /* it is ready all the same */
    unit_event(&f, NODES, "MODIFIED", node("a", "Unknown", taint));
    assert_null(unit_write(&f, "PATCH", POD("there")));
    assert_null(strstr(unit_write(&f, "PATCH", POD("going"))->body, "DisruptionTarget"));
    objects_accept(&f, "PATCH", POD("going"), "'phase':'Failed'");
    objects_accept(&f, "DELETE", POD("going"), "'gracePeriodSeconds':0");
}

static void of_too_many_terminated_pods_evicted_ones_go_first(void **state)
{
    (void)state;
    objects_begin(&f, pod_gc_start);
    for (int i = 0; i < 12502; i++)
        objects_send(&f, PODS, "ADDED", "{'metadata':{'namespace':'ns','name':'p%d','creationTimestamp':'%d-01-01T00:00:00Z'},"
                     "'status':{'phase':'Failed','reason':'%s'}}", i, i == 7 ? 2020 : i == 9 ? 2022 : 2021, i == 9 ? "Evicted" : "");
    seconds(21);
    objects_accept(&f, "DELETE", POD("p7"), "");
    objects_change(&f, PODS, "DELETED", "{'metadata':{'namespace':'ns','name':'p7'}}");
    /* A deletion that hangs, or is refused, holds up no later one. */
    objects_send(&f, PODS, "ADDED", "{'metadata':{'namespace':'ns','name':'older','creationTimestamp':'2019-01-01T00:00:00Z'},"
                 "'status':{'phase':'Failed'}}");
    seconds(21);
    objects_accept(&f, "DELETE", POD("older"), "");
    objects_accept(&f, "DELETE", POD("p9"), "");
    assert_null(unit_write(&f, "DELETE", "/"));
}

static void a_disruption_that_did_not_happen_is_taken_back(void **state)
{
    static const char *const pods[][3] = {{"stale", "", "PreemptionByScheduler"},
                                          {"kubelets", "", "TerminationByKubelet"},
                                          {"going", OBJECTS_DELETED, "PreemptionByScheduler"}};
    (void)state;
    objects_begin(&f, stale_disruption_start);
    for (size_t i = 0; i < 3; i++)
        objects_change(&f, PODS, "ADDED", "{'metadata':{'namespace':'ns','name':'%s'%s},'status':{'conditions':[{'type':"
                       "'DisruptionTarget','status':'True','reason':'%s','lastTransitionTime':'2023-11-14T22:13:20Z'}]}}",
                       pods[i][0], pods[i][1], pods[i][2]);
    seconds(118);
    assert_null(unit_write(&f, "PUT", "/"));
    seconds(3);
    objects_accept(&f, "PUT", POD("stale") "/status", "'DisruptionTarget','status':'False'");
    assert_null(unit_write(&f, "PUT", "/"));
}

#define T(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_pod_without_toleration_leaves_at_once),
        T(tolerated_seconds_are_waited_and_the_first_toleration_counts),
        T(a_pod_that_tolerates_everything_first_stays),
        T(a_new_taint_counts_from_its_arrival),
        T(a_node_that_alternates_between_two_failures_keeps_the_deadline),
        T(a_pod_that_cannot_be_marked_holds_up_no_other),
        T(of_too_many_terminated_pods_evicted_ones_go_first),
        T(a_disruption_that_did_not_happen_is_taken_back),
        T(a_taint_that_is_taken_away_in_time_evicts_nobody),
        T(every_taint_must_be_tolerated),
        T(pods_of_a_node_that_is_gone_are_deleted_after_a_while),
        T(a_node_that_comes_back_keeps_its_pods),
        T(each_absence_of_a_node_has_its_own_quarantine),
        T(orphans_are_found_at_the_start),
        T(only_deleted_pods_of_a_node_out_of_service_are_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
