/* ReplicaSets: what is told of pods that are made and refused, and which pods are given up first. */
#include "unit_fixture.h"

#define PODS   "/api/v1/namespaces/ns/pods"
#define STATUS "/apis/apps/v1/namespaces/ns/replicasets/r/status"

static struct unit_fixture f;

static int teardown(void **state)
{
    (void)state;
    unit_close(&f);
    return mem_live_count() == 0 ? 0 : -1;
}

/* owner: the set's letter; "" for none. node "": not assigned yet. */
static void add_pod(char *out, const char *name, const char *owner, const char *app, const char *node)
{
    size_t n = strlen(out);
    char ref[200] = "";
    if (owner[0])
        snprintf(ref, sizeof ref, ",\"ownerReferences\":[{\"controller\":true,\"kind\":\"ReplicaSet\",\"name\":\"%s\",\"uid\":\"u-%s\"}]",
                 owner, owner);
    snprintf(out + n, 8192 - n,
             "%s{\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"p-%s\",\"labels\":{\"app\":\"%s\"}%s},\"spec\":{"
             "\"nodeName\":\"%s\"},\"status\":{\"phase\":\"Running\",\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\","
             "\"lastTransitionTime\":\"2023-11-14T20:00:00Z\"}]}}",
             n ? "," : "", name, name, app, ref, node);
}

static void begin(int replicas, const char *pods)
{
    char sets[2048], *at = sets;
    for (const char *n = "r\0s\0"; *n; n += 2)
        at += snprintf(at, 1000,
                       "%s{\"apiVersion\":\"apps/v1\",\"kind\":\"ReplicaSet\",\"metadata\":{\"name\":\"%s\",\"namespace\":\"ns\",\"uid\":\"u-%s\","
                       "\"ownerReferences\":[{\"controller\":true,\"kind\":\"Deployment\",\"name\":\"d\",\"uid\":\"d\"}]},\"spec\":{"
                       "\"replicas\":%d,\"selector\":{\"matchLabels\":{\"app\":\"%s\"}},\"template\":{\"metadata\":{\"labels\":{"
                       "\"app\":\"%s\"}},\"spec\":{}}}}",
                       at == sets ? "" : ",", n, n, *n == 'r' ? replicas : 1, n, n);
    unit_open(&f);
    unit_start(&f, replicaset_start);
    unit_list(&f, "/apis/apps/v1/replicasets", 100, sets);
    unit_list(&f, "/api/v1/pods", 100, pods);
}

static void answer(const char *method, const char *path, const char *part, int status, const char *body)
{
    struct script_call *c = unit_write(&f, method, path);
    assert_non_null(c);
    assert_non_null(strstr(c->body, part));
    script_answer(c, status, body);
    unit_pass(&f, 1);
}

#define DONE 200, "{\"metadata\":{\"resourceVersion\":\"100\"}}"

static void each_pod_that_is_made_or_refused_is_told_of(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "s-1", "s", "s", "n");
    begin(8, pods);
    answer("PUT", STATUS, "\"replicas\":0", DONE);
    answer("POST", PODS, "\"generateName\":\"r-\"", DONE); /* one at first, then two, then four */
    answer("POST", PODS, "r-", DONE);
    answer("POST", PODS, "r-", 403, "{\"kind\":\"Status\",\"reason\":\"Forbidden\",\"message\":\"exceeded quota\"}");
    assert_null(unit_write(&f, "POST", PODS));
    int made = 0;
    for (const char *at = f.events; (at = strstr(at, "Created pod: r-")); at++)
        made++;
    assert_int_equal(made, 2);
    assert_non_null(strstr(f.events, "\"reason\":\"FailedCreate\",\"message\":\"Error creating: exceeded quota\""));
}

static void the_pod_beside_most_others_goes_first(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "r-1", "r", "r", "a");
    add_pod(pods, "r-2", "r", "r", "b");
    add_pod(pods, "r-3", "r", "r", "c");
    add_pod(pods, "s-1", "s", "s", "b"); /* of the same Deployment */
    begin(2, pods);
    answer("PUT", STATUS, "\"readyReplicas\":3", DONE);
    answer("DELETE", PODS "/r-2", "p-r-2", DONE);
    assert_null(unit_write(&f, "DELETE", PODS));
}

static void orphans_are_taken_in_and_strangers_let_go(void **state)
{
    char pods[8192] = "";
    (void)state;
    add_pod(pods, "mine", "", "r", "a");
    add_pod(pods, "other", "r", "else", "a");
    add_pod(pods, "s-1", "s", "s", "b");
    begin(1, pods);
    assert_null(unit_write(&f, "POST", PODS));
    answer("PATCH", PODS "/mine", "\"uid\":\"u-r\"", DONE);
    answer("PATCH", PODS "/other", "\"$patch\":\"delete\"", DONE);
}

#define REJECTED(name)                                                                             \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name "\",\"labels\":{"  \
    "\"app\":\"r\"},\"creationTimestamp\":\"2023-11-14T22:13:20Z\",\"ownerReferences\":[{"         \
    "\"controller\":true,\"kind\":\"ReplicaSet\",\"name\":\"r\",\"uid\":\"u-r\"}]},"               \
    "\"status\":{\"phase\":\"Failed\"}}"

static void pods_that_fail_at_once_are_replaced_after_a_pause(void **state)
{
    char pods[8192] = REJECTED("r-1") "," REJECTED("r-2") "," REJECTED("r-3");
    (void)state;
    add_pod(pods, "s-1", "s", "s", "n");
    begin(1, pods);
    answer("PUT", STATUS, "\"replicas\":0", DONE);
    assert_null(unit_write(&f, "POST", PODS));
    unit_pass(&f, 3000);
    answer("PUT", STATUS, "\"replicas\":0", DONE);
    answer("POST", PODS, "r-", DONE);
}

#define SET(name, replicas, spec)                                                                                    \
    "{\"apiVersion\":\"apps/v1\",\"kind\":\"ReplicaSet\",\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\","        \
    "\"uid\":\"u-r\"},\"spec\":{\"replicas\":" replicas ",\"selector\":{\"matchLabels\":{\"app\":\"r\"}},"               \
    "\"template\":{\"metadata\":{\"labels\":{\"app\":\"r\"}},\"spec\":{" spec "}}}}"
#define TEN "0123456789"

static void generated_names_fit_a_host_name(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, replicaset_start);
    unit_list(&f, "/apis/apps/v1/replicasets", 100, SET("r" TEN TEN TEN TEN TEN TEN, "1", ""));
    unit_list(&f, "/api/v1/pods", 100, "");
    const char *name = strstr(unit_write(&f, "POST", PODS)->body, "\"name\":\"r" TEN TEN TEN TEN TEN "0123456");
    assert_non_null(name);
    assert_int_equal(strcspn(name + 8, "\""), 63);
}

static void large_pods_are_made_in_several_reconciles(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, replicaset_start);
    unit_list_large(&f, "/apis/apps/v1/replicasets", SET("r", "500", "\"containers\":[{\"args\":[@]}]"), 1, 200000);
    unit_list(&f, "/api/v1/pods", 100, "");
    assert_non_null(unit_write(&f, "POST", PODS));
}

static void a_rejected_status_is_told_of(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, replicaset_start);
    unit_list(&f, "/apis/apps/v1/replicasets", 100, SET("r", "0", ""));
    unit_list(&f, "/api/v1/pods", 100, "");
    answer("PUT", STATUS, "", 403, "{\"kind\":\"Status\",\"reason\":\"Forbidden\",\"message\":\"a policy\"}");
    assert_non_null(strstr(f.events, "\"reason\":\"FailedSync\",\"message\":\"Cannot reconcile: a policy\""));
}

static void a_terminating_namespace_is_no_failure(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, replicaset_start);
    unit_list(&f, "/apis/apps/v1/replicasets", 100, SET("r", "1", ""));
    unit_list(&f, "/api/v1/pods", 100, "");
    answer("PUT", STATUS, "", DONE);
    answer("POST", PODS, "", 403, "{\"reason\":\"Forbidden\",\"details\":{\"causes\":[{\"reason\":\"NamespaceTerminating\"}]}}");
    unit_pass(&f, 10);
    assert_null(strstr(unit_write(&f, "PUT", STATUS)->body, "ReplicaFailure"));
    assert_string_equal(f.events, "");
}

static void a_busy_server_does_not_hide_the_cause(void **state)
{
    (void)state;
    unit_open(&f);
    unit_start(&f, replicaset_start);
    unit_list(&f, "/apis/apps/v1/replicasets", 100, SET("r", "1", ""));
    unit_list(&f, "/api/v1/pods", 100, "");
    answer("PUT", STATUS, "", DONE);
    answer("POST", PODS, "", 503, "{\"kind\":\"Status\",\"reason\":\"ServiceUnavailable\",\"message\":\"busy\"}");
    unit_pass(&f, 10);
    assert_null(strstr(unit_write(&f, "PUT", STATUS)->body, "ReplicaFailure"));
    answer("PUT", STATUS, "", DONE);
    answer("POST", PODS, "", 403, "{\"kind\":\"Status\",\"reason\":\"Forbidden\",\"message\":\"a quota\"}");
    unit_pass(&f, 20);
    answer("PUT", STATUS, "\"message\":\"a quota\"", DONE);
}

#define WITH_SIDECAR(name, restarts)                                                                                 \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name "\",\"labels\":{\"app\":\"r\"},"         \
    "\"ownerReferences\":[{\"controller\":true,\"uid\":\"u-r\"}]},\"spec\":{\"initContainers\":[{\"name\":\"s\","          \
    "\"restartPolicy\":\"Always\"}]},\"status\":{\"initContainerStatuses\":[{\"name\":\"s\",\"restartCount\":" restarts "}]}}"

static void the_pod_whose_sidecar_restarts_goes_first(void **state)
{
    static const char *const pods[] = {WITH_SIDECAR("a", "3") "," WITH_SIDECAR("b", "0"), WITH_SIDECAR("a", "0") "," WITH_SIDECAR("b", "3")};
    (void)state;
    for (int i = 0; i < 2; i++) {
        if (i)
            unit_close(&f);
        unit_open(&f);
        unit_start(&f, replicaset_start);
        unit_list(&f, "/apis/apps/v1/replicasets", 100, SET("r", "1", ""));
        unit_list(&f, "/api/v1/pods", 100, pods[i]);
        assert_non_null(unit_write(&f, "DELETE", i ? PODS "/b" : PODS "/a"));
    }
}

#define OWNED(name, more)                                                                                        \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"ns\",\"uid\":\"" name "\",\"labels\":{\"app\":\"r\"}," \
    "\"ownerReferences\":[{\"controller\":true,\"uid\":\"u-r\"}]," more "}}"
#define CREATED(name, time) OWNED(name, "\"creationTimestamp\":\"2023-11-14T" time ":00Z\"")

static char deleted_of(const char *pods)
{
    begin(1, pods);
    const bool a = unit_write(&f, "DELETE", PODS "/a"), b = unit_write(&f, "DELETE", PODS "/b");
    assert_true(a != b);
    return a ? 'a' : 'b';
}

/* It is 22:13. */
static void ages_are_compared_on_a_logarithmic_scale(void **state)
{
    (void)state;
    assert_int_equal(deleted_of(CREATED("a", "22:00") "," CREATED("b", "10:00")), 'a');
    unit_close(&f);
    assert_int_equal(deleted_of(CREATED("a", "10:00") "," CREATED("b", "22:00")), 'b');
    unit_close(&f);
    const char by_uid = deleted_of(CREATED("a", "10:00") "," CREATED("b", "10:30"));
    unit_close(&f);
    assert_int_equal(deleted_of(CREATED("a", "10:30") "," CREATED("b", "10:00")), by_uid);
}

static void terminating_pods_are_counted(void **state)
{
    (void)state;
    begin(0, OWNED("a", "\"deletionTimestamp\":\"2023-11-14T22:14:00Z\""));
    answer("PUT", STATUS, "\"terminatingReplicas\":1", DONE);
}

#define T(fn) cmocka_unit_test_teardown(fn, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(ages_are_compared_on_a_logarithmic_scale),
        T(terminating_pods_are_counted),
        T(a_terminating_namespace_is_no_failure),
        T(a_busy_server_does_not_hide_the_cause),
        T(generated_names_fit_a_host_name),
        T(large_pods_are_made_in_several_reconciles),
        T(a_rejected_status_is_told_of),
        T(the_pod_whose_sidecar_restarts_goes_first),
        T(each_pod_that_is_made_or_refused_is_told_of),
        T(the_pod_beside_most_others_goes_first),
        T(pods_that_fail_at_once_are_replaced_after_a_pause),
        T(orphans_are_taken_in_and_strangers_let_go),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
