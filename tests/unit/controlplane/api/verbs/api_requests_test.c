/* What a path, its query and the options of a write mean, before any object is looked at. */
#include <stdio.h>

#include "../cases.h"

#define MAPS "/api/v1/namespaces/default/configmaps"
#define CRDS "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

static void make_map(struct fixture *f, const char *name)
{
    char body[200];
    snprintf(body, sizeof body, "{\"metadata\":{\"name\":\"%s\"}}", name);
    expect(ask(f, "POST", MAPS, body), 201);
}

static void across_namespaces_objects_are_only_read(void **state)
{
    static const struct {
        const char *method, *path;
        int status;
    } cases[] = {
        {"GET", "/api/v1/configmaps", 200},
        {"DELETE", "/api/v1/configmaps", 405},
        {"DELETE", "/api/v1/configmaps?labelSelector=a%3Db", 405},
        {"POST", "/api/v1/configmaps", 405},
        {"PUT", "/api/v1/configmaps", 405},
        {"PATCH", "/api/v1/configmaps", 405},
        {"DELETE", "/api/v1/pods", 405},
        {"DELETE", "/apis/apps/v1/deployments", 405},
        {"POST", "/apis/apps/v1/deployments", 405},
        {"POST", "/apis/events.k8s.io/v1/events", 405},
        {"DELETE", "/apis/example.com/v1/widgets", 404},
        {"POST", "/apis/example.com/v1/widgets", 404},
        {"GET", "/apis/example.com/v1/widgets", 200},
        {"GET", "/api/v1/configmaps/kept", 404},
        {"GET", "/api/v1/configmaps/kept?watch=true", 404},
        {"DELETE", "/api/v1/configmaps/kept", 404},
        {"DELETE", "/api/v1/namespaces//configmaps", 400},
        {"GET", "/api/v1/namespaces//configmaps", 400},
    };
    struct fixture *f = *state;
    make_map(f, "kept");
    expect(ask(f, "POST", CRDS,
               "{\"metadata\":{\"name\":\"widgets.example.com\"},\"spec\":{\"group\":\"example.com\","
               "\"scope\":\"Namespaced\",\"names\":{\"plural\":\"widgets\",\"kind\":\"Widget\"},"
               "\"versions\":[{\"name\":\"v1\",\"served\":true,\"storage\":true,\"schema\":{"
               "\"openAPIV3Schema\":{\"type\":\"object\"}}}]}}"),
           201);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct answer *a = ask(f, cases[i].method, cases[i].path, "{\"metadata\":{\"name\":\"new\"}}");
        if (a->status != cases[i].status)
            fail_msg("%s %s: %d", cases[i].method, cases[i].path, a->status);
    }
    expect(ask(f, "GET", MAPS "/kept", NULL), 200);
}

/* Names are the users': only the resource says that a request ends elsewhere. */
static void connections_are_told_by_their_resource(void **state)
{
    static const char *const connections[] = {
        "/api/v1/namespaces/a/pods/b/exec?command=ls",
        "/api/v1/namespaces/a/pods/b/exe%63",
        "/api/v1/namespaces/a/pods/b/attach",
        "/api/v1/namespaces/a/pods/b/portforward",
        "/api/v1/namespaces/a/pods/b/log",
        "/api/v1/namespaces/a/pods/b/proxy",
        "/api/v1/namespaces/a/pods/b/proxy/",
        "/api/v1/namespaces/a/pods/b/proxy/a/b/c",
        "/api/v1/namespaces/proxy/services/proxy/proxy/log",
        "/api/v1/nodes/a/proxy/metrics",
    };
    static const char *const others[] = {
        "/api/v1/namespaces/a/pods/exec",
        "/api/v1/namespaces/a/pods/proxy",
        "/api/v1/namespaces/a/pods/proxy/status",
        "/api/v1/namespaces/a/pods/log/eviction",
        "/api/v1/namespaces/a/configmaps/log",
        "/api/v1/namespaces/a/configmaps/b?labelSelector=/proxy/",
        "/api/v1/namespaces/proxy",
        "/api/v1/namespaces/proxy/finalize",
        "/api/v1/namespaces/proxy/configmaps",
        "/api/v1/namespaces/proxy/configmaps/attach",
        "/apis/apps/v1/namespaces/portforward/deployments/exec/scale",
        "/apis/example.com/v1/namespaces/a/widgets/b/exec",
        "/apis/proxy/v1/namespaces/a/log/attach",
        "/api/v1/nodes/proxy",
        "/version/proxy",
        "/proxy",
    };
    (void)state;
    for (size_t i = 0; i < sizeof connections / sizeof connections[0]; i++)
        if (!api_target_connects(str_of(connections[i])))
            fail_msg("%s is a connection", connections[i]);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        if (api_target_connects(str_of(others[i])))
            fail_msg("%s is no connection", others[i]);
}

static void options_that_are_not_understood_write_nothing(void **state)
{
    static const struct {
        const char *method, *target, *body;
        int status;
    } cases[] = {
        {"POST", MAPS "?dryRun=", "{\"metadata\":{\"name\":\"new\"}}", 422},
        {"POST", MAPS "?dryRun", "{\"metadata\":{\"name\":\"new\"}}", 422},
        {"POST", MAPS "?dryRun=all", "{\"metadata\":{\"name\":\"new\"}}", 422},
        {"POST", MAPS "?dryRun=All&dryRun=Some", "{\"metadata\":{\"name\":\"new\"}}", 422},
        {"POST", MAPS "?dryRun=All&dryRun=All", "{\"metadata\":{\"name\":\"new\"}}", 201},
        {"POST", MAPS "?fieldValidation=strict", "{\"metadata\":{\"name\":\"new\"}}", 422},
        {"PUT", MAPS "/kept?dryRun=", "{\"data\":{\"a\":\"b\"}}", 422},
        {"DELETE", MAPS "/kept?dryRun=", NULL, 422},
        {"DELETE", MAPS "/kept?dryRun=true", NULL, 422},
        {"DELETE", MAPS "/kept", "{\"dryRun\":[\"true\"]}", 422},
        {"DELETE", MAPS "/kept", "{\"dryRun\":[\"\"]}", 422},
        {"DELETE", MAPS "/kept", "{\"dryRun\":\"All\"}", 400},
        {"DELETE", MAPS "/kept", "{\"dryRun\":[\"All\"]}", 200},
        {"DELETE", MAPS "/kept", "{\"kind\":\"ConfigMap\"}", 400},
        {"DELETE", MAPS "/kept", "{\"propagationPolicy\":\"background\"}", 422},
        {"DELETE", MAPS "/kept", "{\"propagationPolicy\":\"Orphan\",\"orphanDependents\":true}", 422},
        {"DELETE", MAPS "?dryRun=yes", NULL, 422},
        {"DELETE", MAPS "?dryRun=All", NULL, 200},
    };
    struct fixture *f = *state;
    make_map(f, "kept");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct answer *a = ask(f, cases[i].method, cases[i].target, cases[i].body);
        if (a->status != cases[i].status)
            fail_msg("%s %s %s: %d " STR_FMT, cases[i].method, cases[i].target,
                     cases[i].body ? cases[i].body : "", a->status, STR_ARG(buf_str(&a->body)));
        expect(ask(f, "GET", MAPS "/new", NULL), 404);
        a = ask(f, "GET", MAPS "/kept", NULL);
        expect(a, 200);
        assert_null(json_get(a->json, "data"));
    }
    expect_message(ask(f, "DELETE", MAPS "/kept?dryRun=x", NULL), 422,
                   "DeleteOptions.meta.k8s.io \"\" is invalid: dryRun: Unsupported value: [\"x\"]: "
                   "supported values: \"All\"");
}

#define PODS    "/api/v1/namespaces/default/pods"
#define BUDGETS "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
#define EVICT(name, more) "{\"kind\":\"Eviction\",\"metadata\":{\"name\":\"" name "\"}" more "}"

static void merge(struct fixture *f, const char *target, const char *patch)
{
    expect(ask_with(f, NULL, "PATCH", target, "application/merge-patch+json", NULL, patch), 200);
}

static void make_running(struct fixture *f, const char *name, const char *ready)
{
    char body[600];
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"app\":\"a\"}},\"spec\":{\"nodeName\":\"n\","
             "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
             name);
    expect(ask(f, "POST", PODS, body), 201);
    snprintf(body, sizeof body,
             "{\"status\":{\"phase\":\"Running\",\"conditions\":[{\"type\":\"Ready\",\"status\":\"%s\"}]}}", ready);
    char target[200];
    snprintf(target, sizeof target, PODS "/%s/status", name);
    merge(f, target, body);
}

static void budget_status(struct fixture *f, int healthy, int allowed)
{
    char body[300];
    snprintf(body, sizeof body,
             "{\"status\":{\"observedGeneration\":1,\"expectedPods\":3,\"desiredHealthy\":2,\"currentHealthy\":%d,"
             "\"disruptionsAllowed\":%d}}",
             healthy, allowed);
    merge(f, BUDGETS "/b/status", body);
}

static void evictions_spend_what_the_budget_allows(void **state)
{
    struct fixture *f = *state;
    make_running(f, "p1", "True");
    make_running(f, "p2", "True");
    make_running(f, "p3", "False");
    expect(ask(f, "POST", BUDGETS,
               "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"minAvailable\":2,\"selector\":{\"matchLabels\":{"
               "\"app\":\"a\"}}}}"),
           201);
    expect_message(ask(f, "POST", PODS "/p1/eviction", EVICT("p2", "")), 400,
                   "name in URL does not match name in Eviction object");
    struct answer *a = ask(f, "POST", PODS "/p1/eviction", EVICT("p1", ""));
    expect(a, 429); /* nobody has looked at the budget yet */
    assert_string_equal(at(a, "reason"), "TooManyRequests");
    assert_int_equal(int_at(a, "details.retryAfterSeconds"), 10);
    budget_status(f, 2, 0);
    a = ask(f, "POST", PODS "/p1/eviction", EVICT("p1", ""));
    expect(a, 429);
    assert_string_equal(json_path_cstr(json_first(json_path(a->json, "details.causes")), "message"),
                        "The disruption budget b needs 2 healthy pods and has 2 currently");
    /* One that is not ready is no loss while there are enough others. */
    expect(ask(f, "POST", PODS "/p3/eviction", EVICT("p3", "")), 201);
    budget_status(f, 3, 1);
    expect(ask(f, "POST", PODS "/p1/eviction?dryRun=All", EVICT("p1", "")), 201);
    expect(ask(f, "POST", PODS "/p1/eviction", EVICT("p1", ",\"deleteOptions\":{\"dryRun\":[\"All\"]}")), 201);
    a = ask(f, "GET", PODS "/p1", NULL);
    assert_string_equal(at(a, "metadata.deletionTimestamp"), "");
    a = ask(f, "POST", PODS "/p1/eviction", EVICT("p1", ""));
    expect(a, 201);
    assert_string_equal(at(a, "kind"), "Status");
    assert_string_equal(at(a, "status"), "Success");
    a = ask(f, "GET", PODS "/p1", NULL);
    assert_true(at(a, "metadata.deletionTimestamp")[0]);
    a = ask(f, "GET", BUDGETS "/b", NULL);
    assert_int_equal(int_at(a, "status.disruptionsAllowed"), 0);
    assert_true(at(a, "status.disruptedPods.p1")[0]);
    expect(ask(f, "POST", PODS "/p2/eviction", EVICT("p2", "")), 429);
    assert_string_equal(at(ask(f, "GET", PODS "/p2", NULL), "metadata.deletionTimestamp"), "");
    /* Two budgets that want the same pod. */
    expect(ask(f, "POST", BUDGETS, "{\"metadata\":{\"name\":\"c\"},\"spec\":{\"selector\":{}}}"), 201);
    expect(ask(f, "POST", PODS "/p2/eviction", EVICT("p2", "")), 500);
}

static void an_eviction_updates_the_conditions_of_budget_and_pod(void **state)
{
    struct fixture *f = *state;
    static const char merge[] = "application/merge-patch+json";
    make_running(f, "p1", "True");
    make_running(f, "p2", "True");
    expect(ask(f, "POST", BUDGETS, "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"minAvailable\":2,\"selector\":{}}}"), 201);
    budget_status(f, 3, 1);
#define ALLOWED(status, reason) \
    "{\"status\":{\"conditions\":[{\"type\":\"DisruptionAllowed\",\"status\":\"" status "\",\"reason\":\"" reason \
    "\",\"message\":\"why\",\"lastTransitionTime\":\"2020-01-01T00:00:00Z\"}]}}"
    expect(ask_with(f, NULL, "PATCH", BUDGETS "/b/status", merge, NULL, ALLOWED("True", "SufficientPods")), 200);
    expect(ask(f, "POST", PODS "/p1/eviction", EVICT("p1", "")), 201);
    struct answer *a = ask(f, "GET", BUDGETS "/b", NULL);
    assert_string_equal(json_path_cstr(json_first(json_path(a->json, "status.conditions")), "reason"), "InsufficientPods");
    expect(ask_with(f, NULL, "PATCH", BUDGETS "/b/status", merge, NULL, ALLOWED("False", "SyncFailed")), 200);
    a = ask(f, "POST", PODS "/p2/eviction", EVICT("p2", ""));
    assert_string_equal(json_path_cstr(json_first(json_path(a->json, "details.causes")), "message"),
                        "The disruption budget b does not allow evicting pods currently because it failed sync: why");
    /* A terminating pod is marked too, in the condition that it has. */
    expect(ask_with(f, NULL, "PATCH", PODS "/p2/status", merge, NULL,
                    "{\"status\":{\"conditions\":[{\"type\":\"DisruptionTarget\",\"status\":\"False\"}]}}"), 200);
    expect(ask(f, "DELETE", PODS "/p2", NULL), 200);
    expect(ask(f, "POST", PODS "/p2/eviction", EVICT("p2", "")), 201);
    const struct json *conditions = json_path(ask(f, "GET", PODS "/p2", NULL)->json, "status.conditions");
    assert_int_equal(json_count(conditions), 1);
    assert_string_equal(json_path_cstr(json_first(conditions), "reason"), "EvictionByEvictionAPI");
    /* Only the first DELETE counts as a new generation. */
    a = ask(f, "DELETE", PODS "/p2?gracePeriodSeconds=1", NULL);
    assert_int_equal(int_at(a, "metadata.deletionGracePeriodSeconds"), 1);
    assert_int_equal(int_at(a, "metadata.generation"), 2);
}

#define SERVICES "/api/v1/namespaces/default/services"
#define TABLE    "application/json;as=Table;g=meta.k8s.io;v=v1"

/* In their order. Each status is what kube-apiserver answers. */
static void options_and_metadata_mean_what_they_do_upstream(void **state)
{
    static const struct {
        const char *method, *path, *body;
        int status;
        const char *field, *value;
    } cases[] = {
        {"GET", MAPS "?limit=-1", NULL, 200, "kind", "ConfigMapList"},
        {"GET", MAPS "?timeoutSeconds=x", NULL, 400, "reason", "BadRequest"},
        {"GET", MAPS "/a?resourceVersion=99999", NULL, 504, "reason", "Timeout"},
        {"PUT", MAPS "/a", "{}", 400, "reason", "BadRequest"},
        {"PATCH", MAPS "/a", J({"metadata":{"deletionTimestamp":"2020-01-01T00:00:00Z"}}), 422, "reason", "Invalid"},
        {"PATCH", MAPS "/a", J({"metadata":{"finalizers":["orphan","foregroundDeletion"]}}), 422, "reason", "Invalid"},
        {"POST", MAPS, J({"metadata":{"name":"n","generateName":"B!"}}), 422, "reason", "Invalid"},
        {"DELETE", MAPS "/a?uid=other", NULL, 409, "reason", "Conflict"},
        {"DELETE", MAPS "/a?orphanDependents=true&dryRun=All", NULL, 200, "kind", "ConfigMap"},
        {"DELETE", MAPS "?limit=1", NULL, 200, "kind", "ConfigMapList"},
        {"GET", MAPS "/a", NULL, 404, "reason", "NotFound"},
        {"DELETE", MAPS "/b?gracePeriodSeconds=-1", NULL, 200, "status", "Success"},
        {"PUT", SERVICES "/s", J({"metadata":{"name":"s"},"spec":{"type":"LoadBalancer","ports":[{"port":1}]}}), 201, "kind", "Service"},
        {"PATCH", SERVICES "/s/status", J({"status":{"loadBalancer":{"ingress":[{"ip":"x"}]}}}), 422, "reason", "Invalid"},
        {"PATCH", "/api/v1/namespaces/default/status", J({"status":{"phase":"Terminating"}}), 422, "reason", "Invalid"},
        {"POST", "/api/v1/namespaces", J({"metadata":{"name":"n"},"spec":{"finalizers":["x"]}}), 422, "reason", "Invalid"},
        {"POST", "/api/v1/nodes", J({"metadata":{"name":"bare"}}), 201, "kind", "Node"},
        {"PATCH", "/api/v1/nodes/bare", J({"spec":{"podCIDR":"x"}}), 422, "reason", "Invalid"},
        {"POST", PODS, J({"metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i"}],
                          "resourceClaims":[{"name":"c"}]}}), 422, "reason", "Invalid"},
    };
    struct fixture *f = *state;
    make_map(f, "a");
    make_map(f, "b");
    assert_true(at(ask(f, "DELETE", MAPS "/a?propagationPolicy=Foreground&dryRun=All", NULL), "metadata.deletionTimestamp")[0]);
    expect(ask_with(f, NULL, "PATCH", MAPS "/a", "application/merge-patch+json", NULL, J({"kind":"Pod"})), 422);
    expect(ask_with(f, NULL, "GET", MAPS "?includeObject=x", NULL, TABLE, NULL), 400);
    assert_string_equal(ask_with(f, NULL, "GET", MAPS, NULL, "application/yaml;q=0.1,application/json", NULL)->type,
                        "application/json");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct answer *a = ask(f, cases[i].method, cases[i].path, cases[i].body);
        expect(a, cases[i].status);
        assert_string_equal(at(a, cases[i].field), cases[i].value);
    }
    struct answer *a = ask(f, "POST", "/api/v1/namespaces/default/endpoints", J({"metadata":{"name":"e"}}));
    assert_non_null(strstr(a->warning, "deprecated"));
}

static void many_patches_of_one_object_all_get_through(void **state)
{
    enum { CLIENTS = 32 };
    struct fixture *f = *state;
    struct answer *all[CLIENTS];
    make_map(f, "a");
    for (int i = 0; i < CLIENTS; i++)
        all[i] = begin(f, "PATCH", MAPS "/a", arena_printf(&f->arena, "{\"data\":{\"k%d\":\"v\"}}", i));
    fixture_turn(f, 20 * CLIENTS);
    for (int i = 0; i < CLIENTS; i++) {
        expect(all[i], 200);
        answer_free(all[i]);
    }
    assert_int_equal(json_count(json_get(ask(f, "GET", MAPS "/a", NULL)->json, "data")), CLIENTS);
}

static void a_budget_can_always_allow_evicting_unhealthy_pods(void **state)
{
    struct fixture *f = *state;
    make_running(f, "p1", "True");
    make_running(f, "p2", "False");
    expect(ask(f, "POST", BUDGETS, "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"minAvailable\":2,\"selector\":{}}}"), 201);
    budget_status(f, 1, 0);
    expect(ask(f, "POST", PODS "/p2/eviction", EVICT("p2", "")), 429);
    merge(f, BUDGETS "/b", "{\"spec\":{\"unhealthyPodEvictionPolicy\":\"AlwaysAllow\"}}");
    expect(ask(f, "POST", PODS "/p1/eviction", EVICT("p1", "")), 429);
    expect(ask(f, "POST", PODS "/p2/eviction", EVICT("p2", "")), 201);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(a_budget_can_always_allow_evicting_unhealthy_pods),
        T(across_namespaces_objects_are_only_read),
        T(connections_are_told_by_their_resource),
        T(options_that_are_not_understood_write_nothing),
        T(options_and_metadata_mean_what_they_do_upstream),
        T(many_patches_of_one_object_all_get_through),
        T(evictions_spend_what_the_budget_allows),
        T(an_eviction_updates_the_conditions_of_budget_and_pod),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
