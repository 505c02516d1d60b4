/* What version 0.1.0 stored can be updated and keeps running, although it breaks newer rules. */
#include "../api_fixture.h"

#include "controlplane/store/format.h"

#define PODS  "/api/v1/namespaces/default/pods"
#define APPS  "/apis/apps/v1/namespaces/default/"
#define MERGE "application/merge-patch+json"

/* JSON is written with ' for ". */
#define CONTAINERS "'containers':[{'name':'c','image':'i','resources':{'requests':{'cpu':'2'}}}]"
#define BAD_AFFINITY                                                                            \
    CONTAINERS ",'affinity':{'nodeAffinity':{'requiredDuringSchedulingIgnoredDuringExecution':" \
               "{'nodeSelectorTerms':[{'matchExpressions':[{'key':'k','operator':'NotIn',"      \
               "'values':['a b']}]}]}}}"
#define SMALL_REQUEST CONTAINERS ",'resources':{'requests':{'cpu':'1'}}"
#define ONLY_LIMITS   CONTAINERS ",'resources':{'limits':{'cpu':'4','memory':'1Gi'}}"
#define WORKLOAD                                                                   \
    "'spec':{'selector':{'matchLabels':{'a':'b'}},'template':{'metadata':{'labels" \
    "':{'a':'b'}},'spec':{%s}}}"

static const char *quoted(char *text)
{
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    return text;
}

static void stored(void *done, const struct store_result *result)
{
    assert_int_equal(result->rc, 0);
    *(bool *)done = true;
}

static void store_text(struct fixture *f, const char *key, const char *text)
{
    const struct store_op put = {.key = str_of(key), .value = str_of(text)};
    bool done = false;
    assert_int_equal(store_txn(f->node.store, NULL, 0, &put, 1, stored, &done), 0);
    while (!done)
        fixture_turn(f, 1);
}

static void store_deployment(struct fixture *f, const char *name, const char *spec)
{
    const char *text = quoted(arena_printf(
        &f->arena, "{'metadata':{'name':'%s','namespace':'default','uid':'u'}," WORKLOAD "}", name,
        spec));
    store_text(f, arena_printf(&f->arena, "/apps/deployments/default/%s", name), text);
}

static void confirm_upgrade(struct fixture *f)
{
    const struct stored_format format = store_format_port(f->node.store);
    assert_int_equal(format.raise(format.ctx, format.newest), 0);
    while (format.current(format.ctx) != format.newest)
        fixture_turn(f, 1);
}

static const char *owned_by(struct fixture *f, const char *kind, const char *name, const char *uid)
{
    return arena_printf(&f->arena,
                        "'metadata':{'generateName':'x','ownerReferences':[{'apiVersion':'apps/v1',"
                        "'kind':'%s','name':'%s','uid':'%s','controller':true}]}",
                        kind, name, uid);
}

static struct answer *create_set(struct fixture *f, const char *owner, const char *uid,
                                 const char *spec)
{
    return ask(f, "POST", APPS "replicasets",
               quoted(arena_printf(&f->arena, "{%s," WORKLOAD "}",
                                   owned_by(f, "Deployment", owner, uid), spec)));
}

/* As the controllers would: a new ReplicaSet of the Deployment, and a pod of that. */
static struct answer *roll_out(struct fixture *f, const char *deployment, const char *spec)
{
    const struct answer *set = create_set(f, deployment, "u", spec);
    expect(set, 201);
    const char *metadata =
        owned_by(f, "ReplicaSet", at(set, "metadata.name"), at(set, "metadata.uid"));
    struct answer *pod =
        ask(f, "POST", PODS, quoted(arena_printf(&f->arena, "{%s,'spec':{%s}}", metadata, spec)));
    expect(pod, 201);
    return pod;
}

static void expect_exempt(struct fixture *f, const char *spec)
{
    store_deployment(f, "old", spec);
    roll_out(f, "old", spec);
    confirm_upgrade(f);
    expect(ask_with(f, NULL, "PATCH", APPS "deployments/old", MERGE, NULL,
                    "{\"spec\":{\"replicas\":2}}"),
           200);
    const char *pod = at(roll_out(f, "old", spec), "metadata.name");
    expect(ask_with(f, NULL, "PATCH", arena_printf(&f->arena, PODS "/%s", pod), MERGE, NULL,
                    "{\"metadata\":{\"labels\":{\"l\":\"v\"}}}"),
           200);
    expect(create_set(f, "old", "another-uid", spec), 422);
    store_deployment(f, "new", spec);
    expect(create_set(f, "new", "u", spec), 422);
}

static void an_old_workload_may_have_invalid_label_values(void **state)
{
    expect_exempt(*state, BAD_AFFINITY);
}

static void an_old_workload_may_request_less_than_its_containers(void **state)
{
    expect_exempt(*state, SMALL_REQUEST);
}

static void pods_of_an_old_workload_keep_their_qos_class(void **state)
{
    struct fixture *f = *state;
    store_deployment(f, "old", ONLY_LIMITS);
    confirm_upgrade(f);
    store_deployment(f, "new", ONLY_LIMITS);
    assert_string_equal(at(roll_out(f, "old", ONLY_LIMITS), "status.qosClass"), "Guaranteed");
    assert_string_equal(at(roll_out(f, "new", ONLY_LIMITS), "status.qosClass"), "Burstable");
}

static void a_resize_gives_an_old_pod_no_defaults(void **state)
{
    struct fixture *f = *state;
    store_deployment(f, "old", ONLY_LIMITS);
    const char *pod = at(roll_out(f, "old", ONLY_LIMITS), "metadata.name");
    const struct answer *a = ask(f, "PATCH", arena_printf(&f->arena, PODS "/%s/resize", pod),
                                 "{\"spec\":{\"resources\":{\"limits\":{\"cpu\":\"5\"}}}}");
    expect(a, 200);
    assert_null(json_path(a->json, "spec.resources.requests"));
}

static void a_stored_template_gets_no_added_default(void **state)
{
    static const char spec[] =
        "'volumes':[{'name':'v','emptyDir':{}}],'containers':[{'name':'c','image':'i','env':[{"
        "'name':'e','valueFrom':{'fileKeyRef':{'volumeName':'v','path':'p','key':'k'}}}]}]";
    struct fixture *f = *state;
    store_deployment(f, "old", spec);
    struct answer *a = ask(f, "PATCH", APPS "deployments/old", "{\"spec\":{\"replicas\":2}}");
    expect(a, 200);
    assert_null(strstr(buf_cstr(&a->body), "optional"));
    expect(a = create_set(f, "old", "u", spec), 201);
    assert_null(strstr(buf_cstr(&a->body), "optional"));
}

static void no_pod_preempts_against_its_class(void **state)
{
#define PREEMPTING CONTAINERS ",'priorityClassName':'c','preemptionPolicy':'PreemptLowerPriority'"
    char class[] = "{'metadata':{'name':'c'},'preemptionPolicy':'Never'}";
    char pod[] = "{'metadata':{'name':'p'},'spec':{" PREEMPTING "}}";
    struct fixture *f = *state;
    expect(ask(f, "POST", "/apis/scheduling.k8s.io/v1/priorityclasses", quoted(class)), 201);
    store_deployment(f, "old", PREEMPTING);
    struct answer *a = roll_out(f, "old", PREEMPTING);
    expect(a, 201);
    assert_string_equal(at(a, "spec.preemptionPolicy"), "Never");
    expect(ask(f, "POST", PODS, quoted(pod)), 403);
}

static void a_request_with_repeated_conditions_can_be_approved(void **state)
{
#define REPEATED "'status':{'conditions':[{'type':'a','status':'True'},{'type':'a','status':'b'}"
    static const char path[] = "/apis/certificates.k8s.io/v1/certificatesigningrequests/r/approval";
    char old[] =
        "{'metadata':{'name':'r','uid':'u'},'spec':{'signerName':'a.test/a'}," REPEATED "]}}";
    char third[] = "{" REPEATED ",{'type':'a','status':'True'}]}}";
    char approved[] = "{" REPEATED ",{'type':'Approved','status':'True'}]}}";
    struct fixture *f = *state;
    store_text(f, "/certificates.k8s.io/certificatesigningrequests/r", quoted(old));
    expect(ask(f, "PATCH", path, quoted(third)), 422);
    expect(ask(f, "PATCH", path, quoted(approved)), 200);
}

static void an_empty_topology_and_an_unknown_limit_may_stay(void **state)
{
    static const char label[] = "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}";
    char class[] = "{'metadata':{'name':'c','uid':'u'},'provisioner':'p','allowedTopologies':[{}],"
                   "'reclaimPolicy':'Delete','volumeBindingMode':'Immediate'}";
    char range[] = "{'metadata':{'name':'r','namespace':'default','uid':'u'},"
                   "'spec':{'limits':[{'type':'Pod','max':{'a':'1'}}]}}";
    struct fixture *f = *state;
    store_text(f, "/storage.k8s.io/storageclasses/c", quoted(class));
    store_text(f, "/core/limitranges/default/r", quoted(range));
    expect(ask(f, "PATCH", "/apis/storage.k8s.io/v1/storageclasses/c", label), 200);
    expect(ask(f, "PATCH", "/api/v1/namespaces/default/limitranges/r", label), 200);
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(an_old_workload_may_have_invalid_label_values),
        WITH(an_old_workload_may_request_less_than_its_containers),
        WITH(pods_of_an_old_workload_keep_their_qos_class),
        WITH(a_resize_gives_an_old_pod_no_defaults),
        WITH(a_stored_template_gets_no_added_default),
        WITH(no_pod_preempts_against_its_class),
        WITH(a_request_with_repeated_conditions_can_be_approved),
        WITH(an_empty_topology_and_an_unknown_limit_may_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
