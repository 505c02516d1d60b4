/* Pod-level resources, resizes under LimitRanges and quotas, and updates of gated pods. */
#include <stdio.h>

#include "../api_fixture.h"

#define NS        "/api/v1/namespaces/default/"
#define PODS      NS "pods"
#define MERGE     "application/merge-patch+json"
#define STRATEGIC "application/strategic-merge-patch+json"

/* JSON is written with ' for ". Creates if there is no patch type. */
static struct answer *send(struct fixture *f, const char *path, const char *patch,
                           const char *format, ...) PRINTF_LIKE(4, 5);
static struct answer *send(struct fixture *f, const char *path, const char *patch,
                           const char *format, ...)
{
    char text[2000];
    va_list ap;
    va_start(ap, format);
    assert_in_range(vsnprintf(text, sizeof text, format, ap), 0, sizeof text - 1);
    va_end(ap);
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    return patch ? ask_with(f, NULL, "PATCH", path, patch, NULL, text) : ask(f, "POST", path, text);
}

/* A pod "p" with the containers "a" and "b". */
static struct answer *create(struct fixture *f, const char *query, const char *own, const char *a,
                             const char *b)
{
    return send(f, arena_printf(&f->arena, PODS "%s", query), NULL,
                "{'metadata':{'name':'p'},'spec':{'resources':{%s},'containers':["
                "{'name':'a','image':'i','resources':{%s}},"
                "{'name':'b','image':'i','resources':{%s}}]}}",
                own, a, b);
}

static void expect_refusal(const struct answer *a, int status, const char *part)
{
    expect(a, status);
    if (!strstr(at(a, "message"), part))
        fail_msg("%s", at(a, "message"));
}

static const char *own(struct fixture *f, const struct answer *a, const char *name)
{
    const struct json *all = json_path(a->json, "spec.resources");
    return arena_printf(&f->arena, "%s..%s", json_cstr(json_get(json_get(all, "requests"), name)),
                        json_cstr(json_get(json_get(all, "limits"), name)));
}

static void pod_level_resources_are_completed_from_the_containers(void **state)
{
    static const struct {
        const char *own, *a, *b, *name, *range, *qos;
    } rows[] = {
        {"", "'limits':{'cpu':'1'}", "'limits':{'cpu':'1'}", "cpu", "..", "Burstable"},
        {"'limits':{'cpu':'2','memory':'1Gi'}", "", "", "cpu", "2..2", "Guaranteed"},
        {"'limits':{'cpu':'2','memory':'1Gi'}", "'requests':{'cpu':'100m'}",
         "'requests':{'cpu':'200m'}", "cpu", "300m..2", "Burstable"},
        {"'requests':{'cpu':'1'}", "'requests':{'memory':'1Gi'}", "", "memory", "1Gi..",
         "Burstable"},
        {"'requests':{'cpu':'2'}", "'limits':{'cpu':'1'}", "", "cpu", "2..", "Burstable"},
        {"'requests':{'cpu':'2'}", "'requests':{'cpu':'1'},'limits':{'cpu':'2'}",
         "'limits':{'cpu':'1'}", "cpu", "2..3", "Burstable"},
        {"'requests':{'cpu':'5'}", "'limits':{'cpu':'1'}", "'limits':{'cpu':'1'}", "cpu", "5..5",
         "Burstable"},
        {"'limits':{'cpu':'1'}", "'limits':{'cpu':'1','hugepages-2Mi':'4Mi'}", "", "hugepages-2Mi",
         "4Mi..4Mi", "Burstable"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct answer *a = create(*state, "?dryRun=All", rows[i].own, rows[i].a, rows[i].b);
        expect(a, 201);
        assert_string_equal(own(*state, a, rows[i].name), rows[i].range);
        assert_string_equal(at(a, "status.qosClass"), rows[i].qos);
    }
}

static void pod_level_resources_must_cover_the_containers(void **state)
{
    struct fixture *f = *state;
    expect_refusal(
        create(f, "", "'requests':{'cpu':'1'}", "'requests':{'cpu':'1'}", "'limits':{'cpu':'1'}"),
        422,
        "spec.resources.requests[cpu]: Invalid value: \"1\": must be greater than or "
        "equal to aggregate container requests of 2");
    expect_refusal(
        create(f, "", "'limits':{'cpu':'1'}", "", "'requests':{'cpu':'1'},'limits':{'cpu':'2'}"),
        422,
        "spec.resources.containers[1][cpu].limits: Invalid value: \"2\": must be less "
        "than or equal to pod limits of 1");
    expect_refusal(create(f, "", "'requests':{'ephemeral-storage':'1'}", "", ""), 422,
                   "spec.resources.requests[ephemeral-storage]: Unsupported value");
    expect_refusal(send(f, NS "podtemplates", NULL,
                        "{'metadata':{'name':'t'},'template':{'spec':{'resources':{'requests':{"
                        "'cpu':'1'}},'containers':[{'name':'a','image':'i','resources':{"
                        "'requests':{'cpu':'2'}}}]}}}"),
                   422, "template.spec.resources.requests[cpu]");
}

static void an_update_keeps_pod_level_resources_and_a_resize_completes_them(void **state)
{
    struct fixture *f = *state;
    expect(create(f, "", "'limits':{'cpu':'2'}", "", ""), 201);
    struct answer *a = send(f, PODS "/p", MERGE, "{'spec':{'resources':null}}");
    expect(a, 200);
    assert_string_equal(own(f, a, "cpu"), "2..2");
    assert_int_equal(int_at(a, "metadata.generation"), 1);
    a = send(f, PODS "/p/resize", STRATEGIC,
             "{'spec':{'containers':[{'name':'a','resources':{'requests':{'memory':'1Gi'}}}]}}");
    expect(a, 200);
    assert_string_equal(own(f, a, "memory"), "1Gi..");
    expect_refusal(
        send(f, PODS "/p/resize", STRATEGIC,
             "{'spec':{'containers':[{'name':'b','resources':{'requests':{'cpu':'3'}}}]}}"),
        422, "aggregate container requests of 3");
}

static void limit_range(struct fixture *f, const char *limit)
{
    expect(send(f, NS "limitranges", NULL, "{'metadata':{'name':'l'},'spec':{'limits':[{%s}]}}",
                limit),
           201);
}

static void a_limit_range_bounds_pod_level_resources_and_resizes(void **state)
{
    struct fixture *f = *state;
    limit_range(f, "'type':'Pod','min':{'cpu':'1'},'max':{'cpu':'2'}");
    expect_refusal(create(f, "", "'limits':{'cpu':'3'}", "'limits':{'cpu':'1'}", ""), 403,
                   "maximum cpu usage per Pod is 2, but limit is 3");
    expect(create(f, "", "'limits':{'cpu':'1'}", "", ""), 201);
    expect(send(f, PODS "/p/resize", STRATEGIC, "{'spec':{'resources':{'limits':{'cpu':'2'}}}}"),
           200);
    expect_refusal(
        send(f, PODS "/p/resize", STRATEGIC, "{'spec':{'resources':{'limits':{'cpu':'3'}}}}"), 403,
        "maximum cpu usage per Pod is 2, but limit is 3");
}

static void a_limit_range_checks_only_valid_pods(void **state)
{
    struct fixture *f = *state;
    limit_range(f, "'type':'Container','max':{'cpu':'1'}");
    expect_refusal(create(f, "", "", "'requests':{'cpu':'2'}", ""), 422, "cpu limit of 1");
    expect(create(f, "", "", "'requests':{'cpu':'100m'}", ""), 201);
    expect_refusal(
        send(f, PODS "/p/resize", STRATEGIC,
             "{'spec':{'containers':[{'name':'a','resources':{'requests':{'cpu':'2'}}}]}}"),
        422, "cpu limit of 1");
}

static void a_resize_needs_a_kubelet_that_reports_resources(void **state)
{
    static const char status[] =
        "{'status':{'containerStatuses':[{'name':'a','state':{'running':{}}%s}]}}";
    static const char resize[] =
        "{'spec':{'containers':[{'name':'b','resources':{'requests':{'cpu':'2'}}}]}}";
    struct fixture *f = *state;
    expect(create(f, "", "", "", "'requests':{'cpu':'1'}"), 201);
    expect(send(f, PODS "/p/status", MERGE, status, ""), 200);
    expect_refusal(send(f, PODS "/p/resize", STRATEGIC, resize), 422, "without support for resize");
    expect(send(f, PODS "/p/status", MERGE, status, ",'resources':{}"), 200);
    expect(send(f, PODS "/p/resize", STRATEGIC, resize), 200);
}

static void a_limit_range_counts_sidecars_beside_later_init_containers(void **state)
{
    struct fixture *f = *state;
    limit_range(f, "'type':'Pod','max':{'cpu':'2'}");
    expect_refusal(send(f, PODS, NULL,
                        "{'metadata':{'name':'p'},'spec':{'containers':[{'name':'a','image':'i'}],"
                        "'initContainers':[{'name':'s','image':'i','restartPolicy':'Always',"
                        "'resources':{'limits':{'cpu':'1'}}},{'name':'i','image':'i',"
                        "'resources':{'limits':{'cpu':'2'}}}]}}"),
                   403, "but limit is 3");
}

static void a_newer_limit_range_does_not_hold_a_deleted_claim(void **state)
{
    static const char path[] = NS "persistentvolumeclaims/c";
    struct fixture *f = *state;
    expect(send(f, NS "persistentvolumeclaims", NULL,
                "{'metadata':{'name':'c','finalizers':['example.com/hold']},'spec':{'accessModes':["
                "'ReadWriteOnce'],'resources':{'requests':{'storage':'2Gi'}}}}"),
           201);
    limit_range(f, "'type':'PersistentVolumeClaim','max':{'storage':'1Gi'}");
    expect(send(f, path, MERGE, "{'metadata':{'finalizers':null}}"), 403);
    expect(ask(f, "DELETE", path, NULL), 200);
    expect(send(f, path, MERGE, "{'metadata':{'finalizers':null}}"), 200);
    expect(ask(f, "GET", path, NULL), 404);
}

static void claims_and_pods_share_the_quota_of_an_extended_resource(void **state)
{
    static const char claims[] = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims";
    struct fixture *f = *state;
    expect(send(f, "/apis/resource.k8s.io/v1/deviceclasses", NULL,
                "{'metadata':{'name':'gpu'},'spec':{'extendedResourceName':'example.com/gpu'}}"),
           201);
    expect(send(f, NS "resourcequotas", NULL,
                "{'metadata':{'name':'q'},'spec':{'hard':{'requests.example.com/gpu':'2'}}}"),
           201);
    expect(send(f, NS "resourcequotas/q/status", MERGE,
                "{'status':{'hard':{'requests.example.com/gpu':'2'},"
                "'used':{'requests.example.com/gpu':'0'}}}"),
           200);
    expect(create(f, "", "", "'limits':{'example.com/gpu':'1'}", ""), 201);
    for (int count = 2; count > 0; count--)
        expect(send(f, claims, NULL,
                    "{'metadata':{'name':'c'},'spec':{'devices':{'requests':[{'name':'r',"
                    "'exactly':{'deviceClassName':'gpu','count':%d}}]}}}",
                    count),
               count == 2 ? 403 : 201);
}

#define AFFINITY                                                                     \
    "'affinity':{'nodeAffinity':{'requiredDuringSchedulingIgnoredDuringExecution':{" \
    "'nodeSelectorTerms':[%s]}}}"
#define HAS(key)  "{'key':'" key "','operator':'Exists'}"
#define TERM(all) "{'matchExpressions':[" all "]}"

static struct answer *set_terms(struct fixture *f, const char *terms)
{
    return send(f, PODS "/p", MERGE, "{'spec':{" AFFINITY "}}", terms);
}

static void the_node_affinity_of_a_gated_pod_can_only_be_narrowed(void **state)
{
    struct fixture *f = *state;
    expect(send(f, PODS, NULL,
                "{'metadata':{'name':'p'},'spec':{'schedulingGates':[{'name':'g'}],"
                "'containers':[{'name':'a','image':'i'}]," AFFINITY "}}",
                TERM(HAS("a"))),
           201);
    expect_refusal(set_terms(f, TERM(HAS("b"))), 422, "only additions are allowed");
    expect_refusal(set_terms(f, TERM(HAS("a")) "," TERM(HAS("b"))), 422, "no additions/deletions");
    expect_refusal(send(f, PODS "/p", MERGE, "{'spec':{'affinity':null}}"), 422,
                   "no additions/deletions");
    expect(set_terms(f, TERM(HAS("a") "," HAS("b"))), 200);
    expect(send(f, PODS "/p", MERGE,
                "{'spec':{'schedulingGates':null,'affinity':{'nodeAffinity':{"
                "'preferredDuringSchedulingIgnoredDuringExecution':[{'weight':1,'preference':%s}]"
                "}}}}",
                TERM(HAS("c"))),
           200);
    expect_refusal(set_terms(f, TERM(HAS("a") "," HAS("b") "," HAS("c"))), 422,
                   "pod updates may not change");
}

static void a_resize_needs_the_features_that_it_uses(void **state)
{
    static const struct {
        const char *runtime, *declared, *missing;
    } rows[] = {
        {"keelson://0.2.0", "", NULL},
        {"other://1", "", "features InPlacePodLevelResourcesVerticalScaling, InPlacePodVertical"},
        {"keelson://1", "'InPlacePodLevelResourcesVerticalScaling'",
         "features InPlacePodVerticalScalingInitContainers which are not available on node \"n\""},
        {"other://1",
         "'InPlacePodLevelResourcesVerticalScaling','InPlacePodVerticalScalingInitContainers'",
         NULL},
    };
    struct fixture *f = *state;
    expect(send(f, "/api/v1/nodes", NULL, "{'metadata':{'name':'n'}}"), 201);
    expect(
        send(f, PODS, NULL,
             "{'metadata':{'name':'p'},'spec':{'nodeName':'n',"
             "'resources':{'requests':{'cpu':'2'}},'containers':[{'name':'a','image':'i'}],"
             "'initContainers':[{'name':'i','image':'i','resources':{'requests':{'cpu':'1'}}}]}}"),
        201);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        expect(send(f, "/api/v1/nodes/n/status", MERGE,
                    "{'status':{'allocatable':{'cpu':'8'},"
                    "'nodeInfo':{'containerRuntimeVersion':'%s'},'declaredFeatures':[%s]}}",
                    rows[i].runtime, rows[i].declared),
               200);
        const struct answer *a =
            send(f, PODS "/p/resize?dryRun=All", STRATEGIC,
                 "{'spec':{'resources':{'requests':{'cpu':'3'}},"
                 "'initContainers':[{'name':'i','resources':{'requests':{'cpu':'2'}}}]}}");
        if (rows[i].missing)
            expect_refusal(a, 403, rows[i].missing);
        else
            expect(a, 200);
    }
}

#define T(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(pod_level_resources_are_completed_from_the_containers),
        T(pod_level_resources_must_cover_the_containers),
        T(an_update_keeps_pod_level_resources_and_a_resize_completes_them),
        T(a_limit_range_bounds_pod_level_resources_and_resizes),
        T(a_limit_range_checks_only_valid_pods),
        T(a_resize_needs_the_features_that_it_uses),
        T(a_resize_needs_a_kubelet_that_reports_resources),
        T(a_limit_range_counts_sidecars_beside_later_init_containers),
        T(a_newer_limit_range_does_not_hold_a_deleted_claim),
        T(claims_and_pods_share_the_quota_of_an_extended_resource),
        T(the_node_affinity_of_a_gated_pod_can_only_be_narrowed),
    };
    return cmocka_run_group_tests_name("pod_resources", tests, NULL, NULL);
}
