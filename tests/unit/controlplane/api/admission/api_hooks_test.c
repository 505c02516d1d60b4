/* Configurations of webhooks, and smaller kinds: what upstream refuses and fills in. */
#include "../cases.h"

#define HOOKS "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
#define RANGES "/api/v1/namespaces/default/limitranges"
#define JOBS "/apis/batch/v1/namespaces/default/jobs"
#define SCALERS "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers"
#define BUDGETS "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
#define EVENTS "/api/v1/namespaces/default/events"
#define CLASSES "/apis/scheduling.k8s.io/v1/priorityclasses"
#define ROLES "/apis/rbac.authorization.k8s.io/v1/clusterroles"
#define HOOK(...) J({"metadata":{"name":"h"},"webhooks":[{"name":"a.b.c","sideEffects":"None", \
    "clientConfig":{"url":"https://h/"},"admissionReviewVersions":["v1"],__VA_ARGS__}]})
#define SERVICE(...) J({"metadata":{"name":"h"},"webhooks":[{"name":"a.b.c","sideEffects":"None", \
    "clientConfig":{"service":{"name":"s","namespace":"n",__VA_ARGS__}},"admissionReviewVersions":["v1"]}]})
#define RULE(...) HOOK("rules":[{"operations":["*"],"apiGroups":["*"],"apiVersions":["*"],__VA_ARGS__}])
#define SUBDOMAIN "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', " \
    "and must start and end with an alphanumeric character (e.g. 'example.com', regex used for " \
    "validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"

static const struct invalid_case hooks[] = {
    {J({"metadata":{"name":"h"},"webhooks":[{}]}),
     "Required webhooks[0].name: Required value\n"
     "Required webhooks[0].sideEffects: Required value: must specify one of None, NoneOnDryRun\n"
     "Required webhooks[0].clientConfig: Required value: exactly one of url or service is required\n"
     "Required webhooks[0].admissionReviewVersions: Required value: must specify one of v1, v1beta1"},
    {HOOK("matchPolicy":"","failurePolicy":"Maybe"),
     "NotSupported webhooks[0].failurePolicy: Unsupported value: \"Maybe\": supported values: \"Fail\", "
     "\"Ignore\"\n"
     "NotSupported webhooks[0].matchPolicy: Unsupported value: \"\": supported values: \"Equivalent\", "
     "\"Exact\""},
    {SERVICE("path":"x/Y/"),
     "Invalid webhooks[0].clientConfig.service.path: Invalid value: \"x/Y/\": must start with a '/'\n"
     "Invalid webhooks[0].clientConfig.service.path: Invalid value: \"x/Y/\": segment[0] may not be empty\n"
     "Invalid webhooks[0].clientConfig.service.path: Invalid value: \"x/Y/\": segment[1]: " SUBDOMAIN},
    {J({"metadata":{"name":"h"},"webhooks":[{"name":"a","sideEffects":"None","clientConfig":{"url":"https://h/"},
        "admissionReviewVersions":["v1","v1","V"]}]}),
     "Invalid webhooks[0].name: Invalid value: \"a\": should be a domain with at least three segments "
     "separated by dots\n"
     "Invalid webhooks[0].admissionReviewVersions[1]: Invalid value: \"v1\": duplicate version\n"
     "Invalid webhooks[0].admissionReviewVersions[2]: Invalid value: \"V\": a DNS-1035 label must consist "
     "of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an "
     "alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is "
     "'[a-z]([-a-z0-9]*[a-z0-9])?')"},
    {RULE("resources":["pods/*","pods/log","*/scale","x/scale",""]),
     "Invalid webhooks[0].rules[0].resources[1]: Invalid value: \"pods/log\": if 'pods/*' is present, must "
     "not specify pods/log\n"
     "Invalid webhooks[0].rules[0].resources[3]: Invalid value: \"x/scale\": if '*/scale' is present, must "
     "not specify x/scale\n"
     "Required webhooks[0].rules[0].resources[4]: Required value"},
    {RULE("resources":["*","pods"],"scope":""),
     "Invalid webhooks[0].rules[0].resources: Invalid value: [\"*\",\"pods\"]: if '*' is present, must not "
     "specify other resources without subresources\n"
     "NotSupported webhooks[0].rules[0].scope: Unsupported value: \"\": supported values: \"*\", "
     "\"Cluster\", \"Namespaced\""},
    {NULL, NULL},
};

static const struct invalid_case ranges[] = {
    {J({"metadata":{"name":"l"},"spec":{"limits":[{"type":"example.com/x"},{"type":"Node"},{}]}}),
     "Invalid spec.limits[1].type: Invalid value: \"Node\": must be a standard limit type or fully "
     "qualified\n"
     "Invalid spec.limits[2].type: Invalid value: \"\": name part must be non-empty\n"
     "Invalid spec.limits[2].type: Invalid value: \"\": " NAME_PART},
    {NULL, NULL},
};

static const struct invalid_case classes[] = {
    {J({"metadata":{"name":"c"},"value":1,"preemptionPolicy":"Some"}),
     "NotSupported preemptionPolicy: Unsupported value: \"Some\": supported values: "
     "\"PreemptLowerPriority\", \"Never\""},
    {NULL, NULL},
};

static const struct invalid_case roles[] = {
    {J({"metadata":{"name":"r"},"aggregationRule":{"clusterRoleSelectors":[{"matchLabels":{"":"b"}}]}}),
     "Invalid aggregationRule.clusterRoleSelectors[0].matchLabels: Invalid value: \"\": name part must be "
     "non-empty\n"
     "Invalid aggregationRule.clusterRoleSelectors[0].matchLabels: Invalid value: \"\": " NAME_PART "\n"
     "Invalid aggregationRule.clusterRoleSelectors[0]: Invalid value: \"null\": invalid label selector."},
    {NULL, NULL},
};

/* Their metadata is looked at when all else is right. */
static const struct invalid_case events[] = {
    {J({"metadata":{},"involvedObject":{"namespace":"other"}}),
     "Invalid involvedObject.namespace: Invalid value: \"other\": does not match event.namespace"},
    {J({"metadata":{},"involvedObject":{"namespace":"default"}}),
     "Required metadata.name: Required value: name or generateName is required"},
    {NULL, NULL},
};
static const struct invalid_case budgets[] = {
    {J({"metadata":{"name":"Any name"},"spec":{"minAvailable":1}}), ""},
    {J({"metadata":{"name":"a/b"},"spec":{"minAvailable":1}}),
     "Invalid metadata.name: Invalid value: \"a/b\": may not contain '/'"},
    {NULL, NULL},
};

static void what_is_refused(void **state)
{
    struct fixture *f = *state;
    check_created(f, HOOKS, hooks);
    check_created(f, RANGES, ranges);
    check_created(f, CLASSES, classes);
    check_created(f, ROLES, roles);
    check_created(f, EVENTS, events);
    check_created(f, BUDGETS, budgets);
}

static void what_is_filled_in(void **state)
{
    struct fixture *f = *state;
    struct answer *a = ask(f, "POST", RANGES, J({"metadata":{},"spec":{"limits":[]}}));
    expect(a, 201);
    assert_int_equal(strlen(at(a, "metadata.name")), 36);
    assert_true(json_is(json_path(a->json, "spec.limits"), JSON_NULL));
    a = ask(f, "POST", JOBS,
            J({"metadata":{"name":"j"},"spec":{"template":{"spec":{"restartPolicy":"Never",
               "containers":[{"name":"c","image":"i"}]}}}}));
    expect(a, 201);
    const struct json *labels = json_path(a->json, "metadata.labels");
    assert_true(json_equal(labels, json_path(a->json, "spec.template.metadata.labels")));
    assert_string_equal(json_cstr(json_get(labels, "batch.kubernetes.io/job-name")), "j");
    a = ask(f, "POST", BUDGETS, J({"metadata":{"name":"b"},"spec":{"minAvailable":1}}));
    expect(a, 201);
    assert_int_equal(int_at(a, "status.disruptionsAllowed"), 0);
    a = ask(f, "POST", SCALERS,
            J({"metadata":{"name":"a","annotations":{"autoscaling.alpha.kubernetes.io/conditions":"[]"}},
               "spec":{"maxReplicas":2,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"d"}}}));
    expect(a, 201);
    assert_null(json_path(a->json, "metadata.annotations"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_is_refused, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(what_is_filled_in, fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
