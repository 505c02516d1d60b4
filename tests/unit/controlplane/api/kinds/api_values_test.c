/* Values that upstream refuses or converts: in node selectors, scalable objects, YAML and CEL. */
#include "../api_fixture.h"

#include "controlplane/api/server.h"
#include "controlplane/store/store.h"

#define DEFINITIONS "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
#define BOATS       "/apis/a.test/v1/boats"
#define PODS        "/api/v1/namespaces/default/pods"
#define DEPLOYMENTS "/apis/apps/v1/namespaces/default/deployments"
#define REQUIRED    "requiredDuringSchedulingIgnoredDuringExecution"
#define TERM(value) "{matchExpressions: [{key: k, operator: In, values: [good, '" value "']}]}"
#define TERMS       "{nodeSelectorTerms: [" TERM("-bad") "]}"
#define CONTAINERS  "containers: [{name: c, image: i}]"
#define POD_SPEC    CONTAINERS ", affinity: {nodeAffinity: {" REQUIRED ": " TERMS "}}"
#define TEMPLATE    "template: {metadata: {labels: {a: b}}, spec: {" POD_SPEC "}}"
#define JOB         "template: {spec: {restartPolicy: Never, " POD_SPEC "}}"
#define WORKLOAD    "spec: {selector: {matchLabels: {a: b}}, " TEMPLATE "}"

static struct answer *post(struct fixture *f, const char *target, const char *yaml)
{
    return ask_with(f, NULL, "POST", target, "application/yaml", NULL, yaml);
}

static struct answer *merge(struct fixture *f, const char *target, const char *json)
{
    return ask_with(f, NULL, "PATCH", target, "application/merge-patch+json", NULL, json);
}

static void expect_invalid(const struct answer *a, const char *part)
{
    expect(a, 422);
    if (!strstr(at(a, "message"), part))
        fail_msg("\"%s\" lacks \"%s\"", at(a, "message"), part);
}

static void node_selectors_take_only_label_values(void **state)
{
    static const char *const cases[][2] = {
        {PODS, "spec: {" POD_SPEC "}"},
        {"/api/v1/namespaces/default/podtemplates", TEMPLATE},
        {"/api/v1/namespaces/default/replicationcontrollers", "spec: {" TEMPLATE "}"},
        {DEPLOYMENTS, WORKLOAD},
        {"/apis/apps/v1/namespaces/default/replicasets", WORKLOAD},
        {"/apis/apps/v1/namespaces/default/daemonsets", WORKLOAD},
        {"/apis/apps/v1/namespaces/default/statefulsets", WORKLOAD},
        {"/apis/batch/v1/namespaces/default/jobs", "spec: {" JOB "}"},
        {"/apis/batch/v1/namespaces/default/cronjobs",
         "spec: {schedule: '@daily', jobTemplate: {spec: {" JOB "}}}"},
        {"/api/v1/persistentvolumes",
         "spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], local: {path: /a}, "
         "nodeAffinity: {required: " TERMS "}}"},
        {"/apis/resource.k8s.io/v1/resourceslices",
         "spec: {driver: d.test, pool: {name: p, resourceSliceCount: 1}, nodeSelector: " TERMS "}"},
    };
    struct fixture *f = *state;
    (void)post(f, "/api/v1/namespaces/default/serviceaccounts", "metadata: {name: default}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        expect_invalid(
            post(f, cases[i][0], arena_printf(&f->arena, "{metadata: {name: x}, %s}", cases[i][1])),
            "nodeSelectorTerms[0].matchExpressions[0].values[1]: Invalid value: \"-bad\"");
    struct answer *a = post(f, PODS,
                            "{metadata: {name: x}, spec: {" CONTAINERS ", affinity: {nodeAffinity: "
                            "{preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, "
                            "preference: " TERM("-bad") "}]}}}}");
    expect(a, 201);
    assert_non_null(strstr(a->warning, "values[1]: -bad is invalid"));
}

static void ignore_result(void *ctx, const struct store_result *result)
{
    (void)ctx, (void)result;
}

/* As a release that did not check would have stored it. */
static void replace_in_store(struct fixture *f, const char *key, const char *from, const char *to)
{
    struct str stored = store_value_text(store_get(f->api->store, str_of(key)), &f->arena);
    char *text = arena_strndup(&f->arena, stored.p, stored.n);
    memcpy(strstr(text, from), to, strlen(to));
    struct store_op op = {.key = str_of(key), .value = str_of(text)};
    assert_int_equal(store_txn(f->api->store, NULL, 0, &op, 1, ignore_result, NULL), 0);
    fixture_turn(f, 50);
}

static void a_stored_object_may_keep_its_invalid_label_value(void **state)
{
    struct fixture *f = *state;
    char *valid = arena_strdup(&f->arena, "{metadata: {name: x}, " WORKLOAD "}");
    *strstr(valid, "-bad") = 'a';
    expect(post(f, DEPLOYMENTS, valid), 201);
    const char *put = "{metadata: {name: x}, " WORKLOAD "}";
    expect_invalid(ask_with(f, NULL, "PUT", DEPLOYMENTS "/x", "application/yaml", NULL, put),
                   "-bad");
    replace_in_store(f, "/apps/deployments/default/x", "abad", "-bad");
    struct answer *a = merge(f, DEPLOYMENTS "/x", "{\"spec\":{\"replicas\":3}}");
    expect(a, 200);
    assert_non_null(strstr(buf_cstr(&a->body), "-bad"));
}

static void define_boats(struct fixture *f, const char *schema)
{
    expect(post(f, DEFINITIONS,
                arena_printf(&f->arena,
                             "{metadata: {name: boats.a.test}, spec: {group: a.test, scope: "
                             "Cluster, names: {plural: boats, kind: Boat}, versions: [{name: v1, "
                             "served: true, storage: true, subresources: {status: {}}, schema: "
                             "{openAPIV3Schema: {type: object, %s}}}]}}",
                             schema)),
           201);
    fixture_turn(f, 20);
}

static struct answer *post_boat(struct fixture *f, const char *name, const char *spec)
{
    return post(f, BOATS,
                arena_printf(&f->arena,
                             "{apiVersion: a.test/v1, kind: Boat, metadata: {name: %s}, spec: %s}",
                             name, spec));
}

static void a_scalable_object_has_valid_replicas(void **state)
{
    struct fixture *f = *state;
    define_boats(f, "x-kubernetes-preserve-unknown-fields: true");
    expect(post_boat(f, "old", "{size: -1}"), 201);
    expect(ask_with(f, NULL, "PATCH", DEFINITIONS "/boats.a.test", "application/json-patch+json",
                    NULL,
                    "[{\"op\":\"add\",\"path\":\"/spec/versions/0/subresources/scale\",\"value\":{"
                    "\"specReplicasPath\":\".spec.size\",\"statusReplicasPath\":\".status.size\","
                    "\"labelSelectorPath\":\".status.crew\"}}]"),
           200);
    expect_invalid(post_boat(f, "b", "{size: -1}"),
                   ".spec.size: Invalid value: -1: should be a non-negative integer");
    expect_invalid(post_boat(f, "b", "{size: 2147483648}"), "less than or equal to 2147483647");
    expect_invalid(post_boat(f, "b", "{size: two}"), "two is of the type string, expected int64");
    expect(post_boat(f, "b", "{size: 0}"), 201);
    expect_invalid(merge(f, BOATS "/b", "{\"spec\":{\"size\":-2}}"), "non-negative");
    expect_invalid(merge(f, BOATS "/b/status", "{\"status\":{\"size\":-2}}"), ".status.size");
    expect_invalid(merge(f, BOATS "/b/status", "{\"status\":{\"crew\":1}}"), "expected string");
    expect(merge(f, BOATS "/old", "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}"), 200);
}

static struct answer *apply_lease(struct fixture *f, const char *config)
{
    return ask_with(f, NULL, "PATCH",
                    "/apis/coordination.k8s.io/v1/namespaces/default/leases/l?fieldManager=m",
                    "application/apply-patch+yaml", NULL, config);
}

static void whole_numbers_and_merge_keys_are_applied(void **state)
{
#define LEASE(spec)                          \
    "{\"apiVersion\":\"coordination.k8s.io/" \
    "v1\",\"kind\":\"Lease\",\"metadata\":{\"name\":\"l\"},\"spec\":{" spec "}}"
    struct fixture *f = *state;
    struct answer *a = apply_lease(f, LEASE("\"leaseDurationSeconds\":1000000.0"));
    expect(a, 201);
    assert_int_equal(int_at(a, "spec.leaseDurationSeconds"), 1000000);
    a = apply_lease(f, LEASE("<<: {leaseDurationSeconds: 2e3}, <<: {holderIdentity: h}"));
    expect(a, 200);
    assert_int_equal(int_at(a, "spec.leaseDurationSeconds"), 2000);
    assert_string_equal(at(a, "spec.holderIdentity"), "h");
    expect(apply_lease(f, LEASE("\"leaseDurationSeconds\":1.5")), 400);
    expect(ask(f, "PATCH", "/apis/coordination.k8s.io/v1/namespaces/default/leases/l",
               "{\"spec\":{\"leaseDurationSeconds\":7.0}}"),
           200);
}

static void rules_and_policies_know_time_zones(void **state)
{
    struct fixture *f = *state;
    define_boats(f, "properties: {spec: {type: object, properties: {sails: {type: string, format: "
                    "date-time, default: '2026-01-01T11:00:00Z', x-kubernetes-validations: [{rule: "
                    "\"self.getHours('Europe/Berlin') == 12\"}]}}}}");
    expect(post_boat(f, "summer", "{sails: '2026-07-01T10:00:00Z'}"), 201);
    expect_invalid(post_boat(f, "late", "{sails: '2026-07-01T11:00:00Z'}"), "failed rule");
    expect(post(f, "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies",
                "{metadata: {name: p}, spec: {matchConstraints: {resourceRules: [{apiGroups: "
                "[a.test], apiVersions: [v1], operations: [CREATE], resources: [boats]}]}, "
                "validations: [{message: wrong day, expression: "
                "\"timestamp(object.spec.sails).getDate('Asia/Kolkata') == 1\"}]}}"),
           201);
    expect(post(f, "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings",
                "{metadata: {name: p}, spec: {policyName: p, validationActions: [Deny]}}"),
           201);
    expect(post_boat(f, "first", "{sails: '2026-07-01T10:00:00Z'}"), 201);
    expect_invalid(post_boat(f, "second", "{sails: '2026-07-02T10:00:00Z'}"), "wrong day");
}

/* Go's types omit these members when they are empty, so a document must not have them. */
static void assert_nothing_omissible(const struct json *j, bool of_names, const char *target)
{
    for (const struct json *m = json_first(j); m; m = m->next) {
        bool keyword = !of_names && j->type == JSON_OBJECT;
        bool names = keyword && str_is(m->key, "properties");
        if (keyword && (str_is(m->key, "default") || str_is(m->key, "example")))
            continue;
        bool empty = m->type == JSON_ARRAY || names ? !json_count(m)
                     : m->type == JSON_STRING
                         ? !m->string.n && str_is(m->key, "description")
                         : m->type == JSON_BOOL && !m->boolean &&
                               (str_is(m->key, "nullable") || str_is(m->key, "exclusiveMinimum"));
        if (keyword && empty)
            fail_msg("%s has an empty %s in %s", target, m->key.p, j->key.p);
        assert_nothing_omissible(m, names, target);
    }
}

static void openapi_documents_have_nothing_that_go_omits(void **state)
{
    struct fixture *f = *state;
    define_boats(f, "required: [], properties: {spec: {type: object, properties: {}, nullable: "
                    "false, description: '', allOf: [], x-kubernetes-validations: []}, n1: {type: "
                    "integer, exclusiveMinimum: false, enum: []}}");
    const struct json *paths = json_get(ask(f, "GET", "/openapi/v3", NULL)->json, "paths");
    assert_non_null(json_get(paths, "apis/a.test/v1"));
    for (const struct json *p = json_first(paths); p; p = p->next) {
        const char *target = arena_printf(&f->arena, "/openapi/v3/%s", p->key.p);
        struct answer *a = ask(f, "GET", target, NULL);
        expect(a, 200);
        assert_nothing_omissible(a->json, false, target);
    }
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(node_selectors_take_only_label_values),
        WITH(a_stored_object_may_keep_its_invalid_label_value),
        WITH(a_scalable_object_has_valid_replicas),
        WITH(whole_numbers_and_merge_keys_are_applied),
        WITH(rules_and_policies_know_time_zones),
        WITH(openapi_documents_have_nothing_that_go_omits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
