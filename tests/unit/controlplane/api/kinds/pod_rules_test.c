/* Rules of controlplane/api/kinds/pods/pod_rules.h for new and for stored objects, and those for
 * the status and the resize of a pod. JSON is written with ' for ". */
#include "../api_fixture.h"

#define PODS     "/api/v1/namespaces/default/pods"
#define APPS     "/apis/apps/v1/namespaces/default/"
#define BATCH    "/apis/batch/v1/namespaces/default/"
#define APPARMOR "container.apparmor.security.beta.kubernetes.io/"
#define SECCOMP  "seccomp.security.alpha.kubernetes.io/"
#define SELECTOR "'selector':{'matchLabels':{'a':'b'}}"

#define RULE(members) ",'restartPolicy':'Never','restartPolicyRules':[{" members "}]"
#define CODES         "'exitCodes':{'operator':'In','values':[1]}"
#define FROM_FILE(path, key)                                                        \
    ",'env':[{'name':'A','valueFrom':{'fileKeyRef':{'volumeName':'v','path':'" path \
    "','key':'" key "'}}}]"
#define VOLUME(source) ",'volumes':[{'name':'v'," source "}]"
#define CLAIM          ",'resourceClaims':[{'name':'g','resourceClaimName':'g'}]"
#define USES(claims)   ",'resources':{'claims':[" claims "]}"
#define RESTARTS       ",'resizePolicy':[{'resourceName':'cpu','restartPolicy':'RestartContainer'}]"
#define INIT(members)  ",'initContainers':[{'name':'i','image':'i'" members "}]"
#define NAME_32        "a234567890123456789012345678901b"
#define EPHEMERAL(source, group)                                                          \
    VOLUME("'ephemeral':{'volumeClaimTemplate':{'spec':{'accessModes':['ReadWriteOnce']," \
           "'resources':{'requests':{'storage':'1'}},'" source "':{'apiGroup':'" group    \
           "','kind':'K','name':'n'}}}}")

static const struct row {
    const char *error; /* part of the message; NULL: it is valid */
    const char *spec, *container, *annotations;
    bool only_pods;
} rows[] = {
    {NULL, .container = RULE("'action':'RestartAllContainers'," CODES)},
    {"[0].action: Unsupported", .container = RULE("'action':'restart'," CODES)},
    {"exitCodes: Required", .spec = INIT(RULE("'action':'Restart'"))},
    {"operator: Unsupported", .container = RULE("'action':'Restart','exitCodes':{'values':[1]}")},
    {"restartPolicy: Required",
     .container = ",'restartPolicyRules':[{'action':'Restart'," CODES "}]"},
    {NULL, .spec = ",'hostnameOverride':'" NAME_32 NAME_32 "'"},
    {"more than 64 bytes", .spec = ",'hostnameOverride':'" NAME_32 "." NAME_32 "'"},
    {"hostnameOverride: Invalid", .spec = ",'hostnameOverride':''"},
    {"hostNetwork is true", .spec = ",'hostnameOverride':'a','hostNetwork':true"},
    {"setHostnameAsFQDN is true", .spec = ",'hostnameOverride':'a','setHostnameAsFQDN':true"},
    {NULL, VOLUME("'emptyDir':{}"), .container = FROM_FILE("a/..b", "A")},
    {"volumeName: Not found", .container = FROM_FILE("a", "A")},
    {"of type emptyDir", VOLUME("'configMap':{'name':'a'}"), .container = FROM_FILE("a", "A")},
    {"path: Invalid", VOLUME("'emptyDir':{}"), .container = FROM_FILE("a/../b", "A")},
    {"key: Invalid", VOLUME("'emptyDir':{}"), .container = FROM_FILE("a", "A=")},
    {"image.reference: Required", VOLUME("'image':{}"), .only_pods = true},
    {"created for an ephemeral volume",
     VOLUME("'persistentVolumeClaim':{'claimName':'p-e'}},{'name':'e','ephemeral':{'"
            "volumeClaimTemplate':{'spec':{'accessModes':['ReadWriteOnce'],'resources':{'requests':"
            "{'storage':'1'}}}}}"),
     .only_pods = true},
    {NULL, .spec = EPHEMERAL("dataSource", "example.com")},
    {"spec.dataSource.apiGroup: Invalid", .spec = EPHEMERAL("dataSource", "example.com/v1")},
    {"spec.dataSourceRef.apiGroup: Invalid", .spec = EPHEMERAL("dataSourceRef", "Example")},
    {"volumeDevices: Forbidden",
     ",'hostUsers':false" VOLUME("'persistentVolumeClaim':{'claimName':'a'}"),
     .container = ",'volumeDevices':[{'name':'v','devicePath':'/d'}]"},
    {NULL, INIT(RESTARTS ",'restartPolicy':'Always'"), .container = RESTARTS},
    {"non-sidecar", .spec = INIT(RESTARTS)},
    {NULL, CLAIM, .container = USES("{'name':'g','request':'a'},{'name':'g','request':'b'}")},
    {"resourceClaims which is empty", .container = USES("{'name':'g'}")},
    {"resourceClaims: g", CLAIM, .container = USES("{'name':'h'}")},
    {"claims[1]: Duplicate", CLAIM, .container = USES("{'name':'g','request':'a'},{'name':'g'}")},
    {"claims[1]: Duplicate", CLAIM, .container = USES("{'name':'g'},{'name':'g','request':'a'}")},
    {"request: Invalid", CLAIM, .container = USES("{'name':'g','request':'A'}")},
    {"hostPort: Duplicate",
     .spec = INIT(",'ports':[{'containerPort':1,'hostPort':1},{'containerPort':2,'hostPort':1}]")},
    {"exists in both",
     ",'affinity':{'podAffinity':{'requiredDuringSchedulingIgnoredDuringExecution':[{'topologyKey':"
     "'k','matchLabelKeys':['a'],'labelSelector':{'matchLabels':{'a':'b'}}}]}}",
     .only_pods = true},
    {NULL, .spec = ",'dnsConfig':{'searches':['_a.b_c.','.']}"},
    {"searches[0]: Invalid", .spec = ",'dnsConfig':{'searches':['a_.b']}"},
    {"resources: Forbidden", .spec = ",'os':{'name':'windows'},'resources':{'limits':{'cpu':'1'}}"},
    {"must set spec.nodeName", .annotations = "'kubernetes.io/config.mirror':'x'"},
    {NULL, .annotations = "'controller.kubernetes.io/pod-deletion-cost':'-2147483648'"},
    {"32bit", .annotations = "'controller.kubernetes.io/pod-deletion-cost':'2147483648'"},
    {"list of tolerations", .annotations = "'scheduler.alpha.kubernetes.io/tolerations':'{}'"},
    {NULL, .annotations = "'" APPARMOR "c':'localhost/a','" SECCOMP "pod':'docker/default'"},
    {"container not found", .annotations = "'" APPARMOR "d':'unconfined'"},
    {"AppArmor profile name", .annotations = "'" APPARMOR "c':'docker/default'"},
    {"valid seccomp profile", .annotations = "'container." SECCOMP "c':'x'"},
    {"seccomp type in", ",'securityContext':{'seccompProfile':{'type':'Unconfined'}}",
     .annotations = "'" SECCOMP "pod':'runtime/default'"},
    {"apparmor profile in",
     .container =
         ",'securityContext':{'appArmorProfile':{'type':'Localhost','localhostProfile':'b'}}",
     .annotations = "'" APPARMOR "c':'localhost/a'"},
};

#define TEXT(f, ...) quoted(arena_printf(&(f)->arena, __VA_ARGS__))

static const char *quoted(char *text)
{
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    return text;
}

/* A pod or a template. owner: the kind of its controller, which is named "w"; or NULL. */
static const char *pod_of(struct fixture *f, const struct row *r, const char *owner)
{
    const char *reference =
        !owner
            ? ""
            : TEXT(f, "{'apiVersion':'%s/v1','kind':'%s','name':'w','uid':'u','controller':true}",
                   cstr_eq(owner, "Job") ? "batch" : "apps", owner);
    return TEXT(
        f,
        "{'metadata':{'name':'p','labels':{'a':'b','controller-revision-hash':'w'},'annotations':{%"
        "s},'ownerReferences':[%s]},'spec':{'containers':[{'name':'c','image':'i'%s}]%s}}",
        r->annotations ? r->annotations : "", reference, r->container ? r->container : "",
        r->spec ? r->spec : "");
}

static void expect_error(const struct answer *a, const char *error)
{
    if (error ? a->status != 422 || !strstr(at(a, "message"), error) : a->status > 201)
        fail_msg("expected %s, got %d %s", error ? error : "success", a->status, at(a, "message"));
}

static struct answer *patch(struct fixture *f, const char *path, const char *body)
{
    return ask_with(f, NULL, "PATCH", path, "application/merge-patch+json", NULL,
                    TEXT(f, "%s", body));
}

static void stored(void *done, const struct store_result *result)
{
    assert_int_equal(result->rc, 0);
    *(bool *)done = true;
}

/* An object named "w", without validation. */
static void store(struct fixture *f, const char *resource, const char *members)
{
    const struct store_op put = {
        .key = str_of(TEXT(f, "/%s/default/w", resource)),
        .value = str_of(TEXT(f,
                             "{'metadata':{'name':'w','namespace':'default','uid':'u','"
                             "creationTimestamp':'2026-01-01T00:00:00Z'},%s}",
                             members))};
    bool done = false;
    assert_int_equal(store_txn(f->node.store, NULL, 0, &put, 1, stored, &done), 0);
    while (!done)
        fixture_turn(f, 1);
}

static const char *workload_spec(struct fixture *f, const struct row *r)
{
    return TEXT(f, "'spec':{" SELECTOR ",'template':%s}", pod_of(f, r, NULL));
}

static void new_pods_and_templates_are_validated(void **state)
{
    struct fixture *f = *state;
    for (const struct row *r = rows; r < rows + sizeof rows / sizeof rows[0]; r++) {
        expect_error(ask(f, "POST", PODS "?dryRun=All", pod_of(f, r, NULL)), r->error);
        expect_error(ask(f, "POST", APPS "deployments?dryRun=All",
                         TEXT(f, "{'metadata':{'name':'w'},%s}", workload_spec(f, r))),
                     r->only_pods ? NULL : r->error);
    }
}

static void stored_workloads_are_scaled_and_get_their_pods(void **state)
{
    struct fixture *f = *state;
    for (const struct row *r = rows; r < rows + sizeof rows / sizeof rows[0]; r++) {
        store(f, "apps/replicasets", workload_spec(f, r));
        expect(patch(f, APPS "replicasets/w/scale", "{'spec':{'replicas':2}}"), 200);
        expect(ask(f, "POST", PODS, pod_of(f, r, "ReplicaSet")), 201);
        const struct answer *a = patch(f, PODS "/p", "{'metadata':{'labels':{'l':'v'}}}");
        expect(a, 200);
        if (r->error && !r->annotations)
            assert_non_null(strstr(a->warning, r->error));
        expect(ask(f, "DELETE", PODS "/p?gracePeriodSeconds=0", NULL), 200);
    }
}

static void only_the_stored_fault_is_tolerated(void **state)
{
    struct fixture *f = *state;
    store(f, "apps/replicasets",
          workload_spec(f, &(struct row){.container = USES("{'name':'g'}")}));
    expect_error(
        patch(f, APPS "replicasets/w", "{'spec':{'template':{'spec':{'runtimeClassName':''}}}}"),
        "runtimeClassName: Invalid");
    expect_error(ask(f, "POST", PODS,
                     pod_of(f, &(struct row){.spec = ",'hostnameOverride':'A'"}, "ReplicaSet")),
                 "hostnameOverride: Invalid");
}

static void a_stored_cron_job_gets_its_jobs(void **state)
{
    struct fixture *f = *state;
    const struct row never = {.spec = ",'restartPolicy':'Never'", .container = RESTARTS};
    const char *spec = TEXT(f, "'spec':{'template':%s}", pod_of(f, &never, NULL));
    const char *job = TEXT(f,
                           "{'metadata':{'name':'j','ownerReferences':[{'apiVersion':'batch/"
                           "v1','kind':'CronJob','name':'w','uid':'u','controller':true}]},%s}",
                           spec);
    expect_error(ask(f, "POST", BATCH "jobs", job), "must be 'NotRequired'");
    store(f, "batch/cronjobs", TEXT(f, "'spec':{'jobTemplate':{%s}}", spec));
    expect(ask(f, "POST", BATCH "jobs", job), 201);
    store(f, "batch/jobs", spec);
    expect(ask(f, "POST", PODS, pod_of(f, &never, "Job")), 201);
}

static void a_stateful_set_gets_pods_of_its_previous_revision(void **state)
{
    struct fixture *f = *state;
    const struct row previous = {.spec = ",'hostnameOverride':'A'"};
    store(f, "apps/statefulsets",
          TEXT(f, "%s,'status':{'currentRevision':'w'}", workload_spec(f, rows)));
    expect(ask(f, "POST", PODS, pod_of(f, &previous, "StatefulSet")), 422);
    store(f, "apps/controllerrevisions", TEXT(f, "'data':{%s}", workload_spec(f, &previous)));
    expect(ask(f, "POST", PODS, pod_of(f, &previous, "StatefulSet")), 201);
}

static void updates_and_status_are_validated(void **state)
{
    static const char *const cases[][3] = {
        {"", "{'metadata':{'annotations':null}}", "may not remove or update AppArmor"},
        {"/status", "{'metadata':{'annotations':{'kubernetes.io/config.mirror':'x'}}}",
         "may not add mirror"},
        {"/status", "{'metadata':{'annotations':{'" SECCOMP "pod':'x'}}}", "valid seccomp profile"},
        {"/status", "{'status':{'qosClass':'Guaranteed'}}", "immutable"},
        {"/status", "{'status':{'nominatedNodeName':'m'}}", "already bound"},
        {"/status", "{'status':{'resourceClaimStatuses':[{'name':'g'}]}}", "must match the name"},
        {"/status", "{'status':{'conditions':[{'type':'A','observedGeneration':-1}]}}",
         "non-negative"},
        {"/status", "{'status':{'containerStatuses':[{'name':'c','user':{'linux':{'uid':-1}}}]}}",
         "uid: Invalid"},
        {"/status",
         "{'status':{'initContainerStatuses':[{'name':'i','state':{'terminated':{'exitCode':0}}}]}"
         "}",
         NULL},
        {"/status", "{'status':{'initContainerStatuses':[{'name':'i'}]}}", "non-terminated"},
        {"/status",
         "{'status':{'observedGeneration':1,'conditions':[{'type':'A','observedGeneration':1}]}}",
         NULL},
        {"/ephemeralcontainers",
         "{'spec':{'ephemeralContainers':[{'name':'e','image':'i','restartPolicyRules':[{'action':'"
         "Restart'}]}]}}",
         "restartPolicyRules: Forbidden"},
        {"/resize", "{'spec':{'containers':[{'name':'d','image':'i'}]}}", "renamed or reordered"},
        {"/resize", "{'spec':{'initContainers':null}}", "added or removed"},
    };
    struct fixture *f = *state;
    const struct row pod = {.spec = INIT("") ",'nodeName':'n','restartPolicy':'Never'",
                            .annotations = "'" APPARMOR "c':'unconfined'"};
    const struct json *c =
        json_first(json_path(ask(f, "POST", PODS, pod_of(f, &pod, NULL))->json, "spec.containers"));
    assert_string_equal(json_path_cstr(c, "securityContext.appArmorProfile.type"), "Unconfined");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        expect_error(patch(f, TEXT(f, PODS "/p%s", cases[i][0]), cases[i][1]), cases[i][2]);
    const struct answer *a =
        patch(f, PODS "/p/status",
              "{'status':{'qosClass':null,'observedGeneration':null,'conditions':[{'type':'A'}]}}");
    assert_string_equal(at(a, "status.qosClass"), "BestEffort");
    assert_int_equal(int_at(a, "status.observedGeneration"), 1);
    assert_int_equal(
        json_path_i64(json_first(json_path(a->json, "status.conditions")), "observedGeneration", 0),
        1);
}

static struct answer *resize(struct fixture *f, const char *cpu, const char *memory)
{
    return patch(f, PODS "/p/resize",
                 TEXT(f,
                      "{'spec':{'containers':[{'name':'c','resources':{'requests':{'cpu':'%s','"
                      "memory':'%s'}}}]}}",
                      cpu, memory));
}

static void a_resize_must_fit_the_node(void **state)
{
    struct fixture *f = *state;
    const struct row pod = {.spec = ",'nodeName':'n'",
                            .container = ",'resources':{'requests':{'cpu':'1'}}"};
    expect(ask(f, "POST", PODS, pod_of(f, &pod, NULL)), 201);
    expect_message(resize(f, "2", "1k"), 403, "pods \"p\" is forbidden: node \"n\" not found");
    expect(
        ask(f, "POST", "/api/v1/nodes",
            TEXT(f,
                 "{'metadata':{'name':'n'},'status':{'allocatable':{'cpu':'2','memory':'1k'}}}")),
        201);
    expect(resize(f, "2", "1k"), 200);
    const struct answer *a = resize(f, "2001m", "2k");
    expect_message(
        a, 403,
        "pods \"p\" is forbidden: node didn't have enough allocatable resources: cpu, requested: "
        "2001, allocatable: 2000; memory, requested: 2000, allocatable: 1000");
    assert_string_equal(json_path_cstr(json_first(json_path(a->json, "details.causes")), "reason"),
                        "NodeCapacity");
    expect(patch(f, "/api/v1/nodes/n", "{'metadata':{'labels':{'kubernetes.io/os':'windows'}}}"),
           200);
    expect(resize(f, "1", "1k"), 403);
}

static void a_resize_may_name_one_of_several_containers(void **state)
{
    static const char *const types[] = {"application/strategic-merge-patch+json",
                                        "application/apply-patch+yaml"};
    struct fixture *f = *state;
    const struct row pod = {.container = "},{'name':'d','image':'i'},{'name':'e','image':'i','"
                                         "resources':{'requests':{'cpu':'1'}}"};
    expect(ask(f, "POST", PODS, pod_of(f, &pod, NULL)), 201);
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        const struct answer *a =
            ask_with(f, NULL, "PATCH", PODS "/p/resize?fieldManager=m&dryRun=All", types[i], NULL,
                     TEXT(f, "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'p'},'spec':{'"
                             "containers':[{'name':'d','resources':{'requests':{'cpu':'2'}}}]}}"));
        expect(a, 200);
        assert_string_equal(json_path_cstr(json_at(json_path(a->json, "spec.containers"), 1),
                                           "resources.requests.cpu"),
                            "2");
    }
}

static void workloads_have_rules_of_their_own(void **state)
{
    struct fixture *f = *state;
    expect_error(ask(f, "POST", APPS "statefulsets",
                     TEXT(f,
                          "{'metadata':{'name':'w'},'spec':{" SELECTOR
                          ",'template':%s,'volumeClaimTemplates':[{'metadata':{'name':'v'}}]}}",
                          pod_of(f, rows, NULL))),
                 "volumeClaimTemplates[0].spec.accessModes: Required");
    store(f, "apps/replicasets", workload_spec(f, rows));
    expect_error(patch(f, APPS "replicasets/w/status", "{'status':{'terminatingReplicas':-1}}"),
                 "terminatingReplicas: Invalid");
    store(f, "batch/jobs",
          "'spec':{'completionMode':'Indexed','completions':9,'backoffLimitPerIndex':1}");
    expect(patch(f, BATCH "jobs/w/status",
                 "{'status':{'completedIndexes':'0,3-5','failedIndexes':'1-2,6'}}"),
           200);
    expect_error(patch(f, BATCH "jobs/w/status", "{'status':{'failedIndexes':'1,4-6'}}"),
                 "overlap at index: 4");
    expect_error(patch(f, BATCH "jobs/w/status",
                       "{'status':{'conditions':[{'type':'SuccessCriteriaMet','status':'True'},{'"
                       "type':'FailureTarget','status':'True'}]}}"),
                 "SuccessCriteriaMet=True and FailureTarget");
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(new_pods_and_templates_are_validated),
        WITH(stored_workloads_are_scaled_and_get_their_pods),
        WITH(only_the_stored_fault_is_tolerated),
        WITH(a_stored_cron_job_gets_its_jobs),
        WITH(a_stateful_set_gets_pods_of_its_previous_revision),
        WITH(updates_and_status_are_validated),
        WITH(a_resize_must_fit_the_node),
        WITH(a_resize_may_name_one_of_several_containers),
        WITH(workloads_have_rules_of_their_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
