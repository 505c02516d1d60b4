/* PodDisruptionBudgets: what may be evicted now. */
#include "objects_fixture.h"

#define BUDGETS "/apis/policy/v1/poddisruptionbudgets"
#define STATUS  "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/b/status"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

/* "name owner ready more": owner of the kind that its first letter says. */
static void add_pod(char *out, const char *name, const char *owner, const char *ready, const char *more)
{
    static const char *const kinds[][2] = {{"r", "\"apps/v1\",\"kind\":\"ReplicaSet\""},
                                           {"s", "\"apps/v1\",\"kind\":\"StatefulSet\""},
                                           {"x", "\"example.com/v1\",\"kind\":\"Thing\""}};
    const char *kind = "";
    for (size_t i = 0; i < 3; i++)
        if (owner[0] == kinds[i][0][0])
            kind = kinds[i][1];
    size_t n = strlen(out);
    char ref[200] = "";
    if (owner[0])
        snprintf(ref, sizeof ref, ",\"ownerReferences\":[{\"controller\":true,\"apiVersion\":%s,\"name\":\"%s\",\"uid\":\"u-%s\"}]", kind,
                 owner, owner);
    snprintf(out + n, 8192 - n,
             "%s{\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"p-%s\",\"labels\":{\"app\":\"a\"}%s%s},"
             "\"status\":{\"phase\":\"Running\",\"conditions\":[{\"type\":\"Ready\",\"status\":\"%s\"}]}}",
             n ? "," : "", name, name, ref, more, ready);
}

/* All lists are of revision 100. */
static void begin_at(int revision, const char *spec, const char *status, const char *pods)
{
    char budget[1000];
    snprintf(budget, sizeof budget,
             "{\"apiVersion\":\"policy/v1\",\"kind\":\"PodDisruptionBudget\",\"metadata\":{\"name\":\"b\",\"namespace\":\"ns\","
             "\"uid\":\"b\",\"generation\":3,\"resourceVersion\":\"%d\"},\"spec\":{%s,\"selector\":{\"matchLabels\":{\"app\":\"a\"}}},"
             "\"status\":{%s}}",
             revision, spec, status);
    unit_open(&f);
    unit_start(&f, disruption_start);
    unit_list(&f, BUDGETS, 100, budget);
    unit_list(&f, "/apis/apps/v1/replicasets", 100,
              "{\"metadata\":{\"name\":\"r1\",\"namespace\":\"ns\",\"uid\":\"u-r1\",\"ownerReferences\":[{\"controller\":true,"
              "\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"name\":\"d\",\"uid\":\"u-d\"}]},\"spec\":{\"replicas\":1}},"
              "{\"metadata\":{\"name\":\"r2\",\"namespace\":\"ns\",\"uid\":\"u-r2\",\"ownerReferences\":[{\"controller\":true,"
              "\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"name\":\"d\",\"uid\":\"u-d\"}]},\"spec\":{\"replicas\":3}}");
    unit_list(&f, "/apis/apps/v1/statefulsets", 100, "");
    unit_list(&f, "/api/v1/replicationcontrollers", 100, "");
    unit_list(&f, "/apis/apps/v1/deployments", 100,
              "{\"metadata\":{\"name\":\"d\",\"namespace\":\"ns\",\"uid\":\"u-d\"},\"spec\":{\"replicas\":4}}");
    unit_list(&f, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", 100,
              "{\"metadata\":{\"name\":\"things.example.com\",\"uid\":\"t\"},\"spec\":{\"group\":\"example.com\",\"names\":{"
              "\"kind\":\"Thing\",\"plural\":\"things\"},\"versions\":[{\"name\":\"v1\",\"served\":true,\"subresources\":{"
              "\"scale\":{\"specReplicasPath\":\".spec.replicas\"}}}]}}");
    unit_list(&f, "/api/v1/pods", 100, pods);
}

static void begin(const char *spec, const char *status, const char *pods)
{
    begin_at(90, spec, status, pods);
}

static void expect_status(int expected, int wanted, int healthy, int allowed)
{
    struct arena a CLEANUP_ARENA;
    struct json *o;
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    arena_init(&a, 1024 * 1024);
    assert_int_equal(json_parse(&a, str_of(c->body), NULL, &o, NULL), 0);
    const struct json *s = json_get(o, "status");
    assert_int_equal(json_path_i64(s, "expectedPods", -1), expected);
    assert_int_equal(json_path_i64(s, "desiredHealthy", -1), wanted);
    assert_int_equal(json_path_i64(s, "currentHealthy", -1), healthy);
    assert_int_equal(json_path_i64(s, "disruptionsAllowed", -1), allowed);
    assert_int_equal(json_path_i64(s, "observedGeneration", -1), 3);
    const struct json *condition = json_first(json_get(s, "conditions"));
    assert_string_equal(json_path_cstr(condition, "type"), "DisruptionAllowed");
    assert_string_equal(json_path_cstr(condition, "status"), allowed ? "True" : "False");
    assert_string_equal(json_path_cstr(condition, "reason"), allowed ? "SufficientPods" : "InsufficientPods");
}

static void a_number_is_of_the_pods_that_are_there(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "", "True", "");
    add_pod(pods, "b", "", "True", "");
    add_pod(pods, "c", "", "False", "");
    add_pod(pods, "d", "", "True", ",\"deletionTimestamp\":\"2023-11-14T22:13:20Z\"");
    begin("\"minAvailable\":1", "", pods);
    expect_status(4, 1, 2, 1);
}

static void a_share_is_of_what_the_deployment_is_scaled_to(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "r1", "True", "");
    add_pod(pods, "b", "r2", "True", "");
    add_pod(pods, "c", "r2", "True", "");
    begin("\"maxUnavailable\":\"25%\"", "", pods);
    expect_status(4, 3, 3, 0);
}

static void evicted_pods_do_not_count_for_a_while(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "", "True", "");
    add_pod(pods, "b", "", "True", "");
    begin("\"minAvailable\":1", "\"disruptedPods\":{\"a\":\"2023-11-14T22:13:20Z\",\"gone\":\"2023-11-14T22:13:20Z\"}", pods);
    expect_status(2, 1, 1, 0);
    assert_non_null(strstr(unit_write(&f, "PUT", STATUS)->body, "\"disruptedPods\":{\"a\":"));
    assert_null(strstr(unit_write(&f, "PUT", STATUS)->body, "gone"));
}

static void a_key_with_a_nul_names_no_evicted_pod(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "", "True", "");
    begin("\"minAvailable\":1", "\"disruptedPods\":{\"a\":\"2023-11-14T22:13:20Z\",\"a\\u0000\":\"2023-11-14T22:13:20Z\"}", pods);
    expect_status(1, 1, 0, 0);
    assert_null(strstr(unit_write(&f, "PUT", STATUS)->body, "u0000"));
}

static void an_eviction_expires_only_once_the_pod_cache_has_passed_it(void **state)
{
    static const char status[] = "\"disruptedPods\":{\"a\":\"2023-11-14T21:00:00Z\"}";
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "", "True", "");
    add_pod(pods, "b", "", "True", "");
    begin_at(101, "\"minAvailable\":1", status, pods);
    expect_status(2, 1, 1, 0);
    unit_close(&f);
    begin_at(100, "\"minAvailable\":1", status, pods);
    expect_status(2, 1, 2, 1);
    objects_accept(&f, "PUT", STATUS, "");
    objects_wait(&f, 1);
    assert_non_null(strstr(f.events, "NotDeleted"));
}

static void a_pod_with_two_budgets_gets_an_event(void **state)
{
    (void)state;
    objects_begin(&f, disruption_start);
    objects_change(&f, "/api/v1/pods", "ADDED", "{'metadata':{'namespace':'ns','name':'p','labels':{'app':'a'}}}");
    for (const char *name = "bc"; *name; name++) {
        objects_change(&f, BUDGETS, "ADDED", "{'metadata':{'namespace':'ns','name':'%c'},'spec':{'minAvailable':0,"
                       "'selector':{'matchLabels':{'app':'a'}}}}", *name);
        objects_accept(&f, "PUT", "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/", "");
        objects_wait(&f, 1);
    }
    assert_null(strstr(f.events, "MultiplePodDisruptionBudgets"));
    objects_change(&f, "/api/v1/pods", "MODIFIED", "{'metadata':{'namespace':'ns','name':'p','labels':{'app':'a','b':'c'}}}");
    for (int i = 0; i < 2; i++)
        objects_accept(&f, "PUT", "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/", "");
    objects_wait(&f, 1);
    assert_non_null(strstr(f.events, "MultiplePodDisruptionBudgets"));
    assert_non_null(strstr(f.events, "PodDisruptionBudgets ns/b and ns/c"));
}

static void other_controllers_are_asked_for_their_scale(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "s1", "True", "");
    add_pod(pods, "b", "x1", "True", "");
    begin("\"maxUnavailable\":1", "", pods);
    assert_null(unit_write(&f, "PUT", STATUS));
    struct script_call *c = unit_write(&f, "GET", "/apis/apps/v1/namespaces/ns/statefulsets/s1/scale");
    assert_non_null(c);
    script_answer(c, 200, "{\"spec\":{\"replicas\":2}}");
    c = unit_write(&f, "GET", "/apis/example.com/v1/namespaces/ns/things/x1/scale");
    assert_non_null(c);
    script_answer(c, 200, "{\"spec\":{\"replicas\":1}}");
    unit_pass(&f, 10);
    unit_pass(&f, 10);
    expect_status(3, 2, 2, 0);
}

static void without_a_scale_nothing_may_go(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "s1", "True", "");
    begin("\"maxUnavailable\":1", "", pods);
    script_answer(unit_write(&f, "GET", "/apis/apps/v1/namespaces/ns/statefulsets/s1/scale"), 404, "{}");
    unit_pass(&f, 10);
    unit_pass(&f, 10);
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"disruptionsAllowed\":0"));
    assert_non_null(strstr(c->body, "SyncFailed"));
}

static void store_status(void)
{
    struct script_call *c = unit_write(&f, "PUT", STATUS);
    unit_event(&f, BUDGETS, "MODIFIED", c->body);
    script_answer(c, 200, "{}");
    unit_pass(&f, 1);
}

static void a_budget_that_guards_nothing_says_so(void **state)
{
    char pods[8192] = "";
    (void)state;
    begin("\"maxUnavailable\":1", "", pods);
    store_status();
    assert_non_null(strstr(f.events, "NoPods"));
    unit_close(&f);
    add_pod(pods, "bare", "", "True", "");
    begin("\"maxUnavailable\":1", "", pods);
    store_status();
    assert_non_null(strstr(f.events, "UnmanagedPods"));
}

static void a_budget_without_a_number_allows_nothing(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "", "True", "");
    begin("\"unhealthyPodEvictionPolicy\":\"AlwaysAllow\"", "", pods);
    expect_status(0, 0, 1, 0);
    store_status();
    assert_non_null(strstr(f.events, "allows no eviction"));
}

static void a_budget_that_an_operator_may_release_gets_no_warning(void **state)
{
    static const struct {
        const char *pod_owner, *budget_owners;
        bool warns;
    } cases[] = {{"", "", true}, {"x1", "", false}, {"", "{'controller':true,'kind':'Thing','name':'x1','uid':'u-x1'}", false}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char pods[8192] = "";
        if (i)
            unit_close(&f);
        add_pod(pods, "a", cases[i].pod_owner, "True", "");
        begin("\"minAvailable\":0", "", pods);
        store_status();
        objects_change(&f, BUDGETS, "MODIFIED", "{'metadata':{'namespace':'ns','name':'b','generation':3,'ownerReferences':[%s]},"
                       "'spec':{'minAvailable':1,'selector':{'matchLabels':{'app':'a'}}}}", cases[i].budget_owners);
        expect_status(1, 1, 1, 0);
        store_status();
        assert_int_equal(strstr(f.events, "DrainBlocked") != NULL, cases[i].warns);
    }
}

static void a_budget_that_a_finalizer_holds_is_still_counted(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "", "True", "");
    begin("\"minAvailable\":1", "", pods);
    store_status();
    objects_change(&f, BUDGETS, "MODIFIED", "{'metadata':{'namespace':'ns','name':'b','generation':3" OBJECTS_DELETED "},"
                   "'spec':{'minAvailable':0,'selector':{'matchLabels':{'app':'a'}}}}");
    expect_status(1, 0, 1, 1);
}

static void a_scale_that_was_not_found_is_asked_for_again(void **state)
{
    static const char scale[] = "/apis/example.com/v1/namespaces/ns/things/x1/scale";
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "a", "x1", "True", "");
    begin("\"maxUnavailable\":1", "", pods);
    objects_reply(&f, "GET", scale, 200, "{'metadata':{'uid':'its-successor'},'spec':{'replicas':1}}");
    objects_accept(&f, "PUT", STATUS, "SyncFailed");
    objects_wait(&f, 16);
    objects_reply(&f, "GET", scale, 200, "{'metadata':{'uid':'u-x1'},'spec':{'replicas':1}}");
    expect_status(1, 0, 1, 1);
}

static void any_number_of_controllers_is_asked(void **state)
{
    (void)state;
    begin("\"maxUnavailable\":1", "", "");
    for (int i = 0; i < 70; i++)
        objects_send(&f, "/api/v1/pods", "ADDED", "{'metadata':{'namespace':'ns','name':'p%d','labels':{'app':'a'},'ownerReferences':["
                     "{'controller':true,'apiVersion':'example.com/v1','kind':'Thing','name':'x%d','uid':'x%d'}]}}", i, i, i);
    objects_accept(&f, "PUT", STATUS, "");
    for (int i = 0; i < 70; i++)
        objects_reply(&f, "GET", "/apis/example.com/v1/namespaces/ns/things/", 200, "{'spec':{'replicas':2}}");
    expect_status(140, 139, 0, 0);
}

int main(void)
{
#define T(x) cmocka_unit_test_teardown(x, teardown)
    const struct CMUnitTest tests[] = {
        T(a_budget_that_guards_nothing_says_so),       T(a_budget_without_a_number_allows_nothing),
        T(a_budget_that_a_finalizer_holds_is_still_counted), T(a_scale_that_was_not_found_is_asked_for_again),
        T(any_number_of_controllers_is_asked),         T(a_pod_with_two_budgets_gets_an_event),
        T(a_number_is_of_the_pods_that_are_there),       T(a_share_is_of_what_the_deployment_is_scaled_to),
        T(evicted_pods_do_not_count_for_a_while),        T(other_controllers_are_asked_for_their_scale),
        T(a_key_with_a_nul_names_no_evicted_pod),        T(a_budget_that_an_operator_may_release_gets_no_warning),
        T(without_a_scale_nothing_may_go),               T(an_eviction_expires_only_once_the_pod_cache_has_passed_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
