/* Default objects and other system writes under policies, quotas and users' own objects. */
#include <string.h>

#include "../api_fixture.h"
#include "lib/base/limits.h"

#define ADMISSION "/apis/admissionregistration.k8s.io/v1/"
#define BINDING   ADMISSION "validatingadmissionpolicybindings/all"
#define ROLES     "/apis/rbac.authorization.k8s.io/v1/clusterroles/"
#define SCHEMAS   "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"
#define PUBLIC    "/api/v1/namespaces/kube-public/"
#define INFO      PUBLIC "configmaps/cluster-info"
#define SERVICES  "/api/v1/namespaces/default/services"
#define LEASE_NS  "/api/v1/namespaces/kube-node-lease"
#define MATCH(resource)                                                            \
    "'matchConstraints':{'resourceRules':[{'apiGroups':['*'],'apiVersions':['*']," \
    "'operations':['CREATE','UPDATE'],'resources':['" resource "']}]}"

/* The body is JSON with single quotes. */
static struct answer *send_as(struct fixture *f, const char *user, const char *method,
                              const char *path, const char *body)
{
    static const char *const groups[] = {"system:masters", NULL};
    const struct api_peer peer = {.has_cert = true, .cert_user = user, .cert_groups = groups};
    char *text = arena_strdup(&f->arena, body);
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    return ask_with(f, &peer, method, path,
                    cstr_eq(method, "PATCH") ? "application/merge-patch+json" : "application/json",
                    NULL, text);
}

static void change(struct fixture *f, const char *method, const char *path, const char *body)
{
    expect(send_as(f, "admin", method, path, body), cstr_eq(method, "POST") ? 201 : 200);
}

static void deny_all(struct fixture *f)
{
    change(f, "POST", ADMISSION "validatingadmissionpolicies",
           "{'metadata':{'name':'all'},'spec':{'validations':[{'expression':'false',"
           "'message':'frozen'}]," MATCH("*/*") "}}");
    change(f, "POST", ADMISSION "validatingadmissionpolicybindings",
           "{'metadata':{'name':'all'},'spec':{'policyName':'all','validationActions':['Deny']}}");
}

static void next_pass(struct fixture *f)
{
    fixture_pass(f, 10 * 1000);
    fixture_turn(f, 100);
}

static void expect_reported(struct fixture *f, const char *text)
{
    const char *body = buf_cstr(&ask(f, "GET", "/problems", NULL)->body);
    if (!strstr(body, text))
        fail_msg("no \"%s\" in %s", text, body);
}

static void expect_recovery(struct fixture *f)
{
    next_pass(f);
    expect_reported(f, "\"items\":[]");
}

static void nothing_is_written_if_nothing_differs(void **state)
{
    struct fixture *f = *state;
    change(f, "PATCH", INFO, "{'metadata':{'labels':{'a':'b'}},'data':{'jws-kubeconfig-a':'x'}}");
    deny_all(f);
    fixture_turn(f, 100); /* the policy gets its status */
    const int64_t revision = store_revision(f->node.store);
    fixture_restart(f);
    expect_recovery(f);
    assert_int_equal(store_revision(f->node.store), revision);
}

static void a_rejection_is_reported_and_holds_up_nothing(void **state)
{
    struct fixture *f = *state;
    change(f, "DELETE", ROLES "view", "");
    change(f, "DELETE", ROLES "system:controller:node-controller", "");
    change(f, "DELETE", SCHEMAS "/probes", "");
    change(f, "PATCH", INFO, "{'data':{'kubeconfig':'outdated'}}");
    deny_all(f);
    fixture_restart(f);
    expect(ask(f, "GET", "/readyz", NULL), 200);
    expect_reported(f, "clusterroles/view cannot be written");
    expect_reported(f, "flowschemas/probes cannot be written");
    expect_reported(f, "frozen");
    expect(ask(f, "GET", ROLES "system:controller:node-controller", NULL), 200);
    assert_non_null(strstr(at(ask(f, "GET", INFO, NULL), "data.kubeconfig"), "10.0.2.15"));
    change(f, "DELETE", BINDING, "");
    expect_recovery(f);
    expect(ask(f, "GET", ROLES "view", NULL), 200);

    change(f, "DELETE", ROLES "view", "");
    expect_recovery(f);
    expect(ask(f, "GET", ROLES "view", NULL), 404);
}

static void what_an_upgrade_adds_is_exempt(void **state)
{
#define RBAC "/apis/rbac.authorization.k8s.io/v1/"
    static const char *const added[] = {
        "/api/v1/namespaces/kube-system/configmaps/kubeadm-config",
        "/api/v1/namespaces/kube-system/configmaps/kubelet-config",
        RBAC "namespaces/kube-system/roles/keelson:kubeadm-config",
        RBAC "namespaces/kube-system/rolebindings/keelson:kubeadm-config",
        RBAC "clusterrolebindings/keelson:kubeadm-get-nodes",
        ROLES "keelson:kubeadm-get-nodes",
        ROLES "keelson:file-reader",
        ROLES "keelson:machine-repairer",
        NULL};
    struct fixture *f = *state;
    for (const char *const *path = added; *path; path++)
        change(f, "DELETE", *path, "");
    deny_all(f);
    fixture_restart(f);
    expect_recovery(f);
    for (const char *const *path = added; *path; path++)
        expect(ask(f, "GET", *path, NULL), 200);
}

static void a_name_alone_is_not_exempt(void **state)
{
    struct fixture *f = *state;
    deny_all(f);
    expect(send_as(f, "system:apiserver", "PATCH", INFO, "{'data':{'a':'b'}}"), 422);
    f->impersonate = "system:serviceaccount:kube-system:bootstrap-signer";
    expect(send_as(f, "admin", "PUT", INFO, "{'metadata':{'name':'cluster-info'}}"), 422);
}

static void an_immutable_object_a_finalizer_and_a_quota_are_named(void **state)
{
    struct fixture *f = *state;
    change(f, "PATCH", INFO, "{'immutable':true,'data':{'kubeconfig':'mine'}}");
    fixture_restart(f);
    expect_reported(f, "immutable");
    change(f, "POST", PUBLIC "resourcequotas",
           "{'metadata':{'name':'none'},'spec':{'hard':{'configmaps':'0'}}}");
    change(f, "PATCH", PUBLIC "resourcequotas/none/status",
           "{'status':{'hard':{'configmaps':'0'},'used':{'configmaps':'0'}}}");
    change(f, "DELETE", INFO, "");
    next_pass(f);
    expect_reported(f, "exceeded quota: none");
    change(f, "DELETE", PUBLIC "resourcequotas/none", "");
    expect_recovery(f);

    change(f, "DELETE", SERVICES "/kubernetes", "");
    change(f, "POST", SERVICES,
           "{'metadata':{'name':'kubernetes','finalizers':['example.com/hold']},"
           "'spec':{'type':'ExternalName','externalName':'example.com'}}");
    next_pass(f);
    expect_reported(f, "services/kubernetes in default is being deleted");
    change(f, "PATCH", SERVICES "/kubernetes", "{'metadata':{'finalizers':null}}");
    expect_recovery(f);
    assert_string_equal(at(ask(f, "GET", SERVICES "/kubernetes", NULL), "spec.clusterIP"),
                        "10.96.0.1");
}

static void a_terminating_namespace_comes_back(void **state)
{
    struct fixture *f = *state;
    change(f, "DELETE", LEASE_NS, "");
    change(f, "DELETE", LEASE_NS "/serviceaccounts/default", "");
    fixture_restart(f);
    expect_reported(f, "namespaces/kube-node-lease is being deleted");
    change(f, "PUT", LEASE_NS "/finalize", "{'metadata':{'name':'kube-node-lease'},'spec':{}}");
    expect_recovery(f);
    expect(ask(f, "GET", LEASE_NS "/serviceaccounts/default", NULL), 200);
}

static void a_mutation_that_undoes_the_write_is_reported(void **state)
{
    struct fixture *f = *state;
    change(f, "POST", ADMISSION "mutatingadmissionpolicies",
           "{'metadata':{'name':'m'},'spec':{'reinvocationPolicy':'Never','mutations':[{"
           "'patchType':'ApplyConfiguration','applyConfiguration':{'expression':"
           "'Object{spec: Object.spec{matchingPrecedence: 77}}'}}]," MATCH("flowschemas") "}}");
    change(f, "POST", ADMISSION "mutatingadmissionpolicybindings",
           "{'metadata':{'name':'m'},'spec':{'policyName':'m'}}");
    change(f, "DELETE", SCHEMAS "/probes", "");
    fixture_restart(f);
    expect_reported(f, "keeps changing it");
    api_bootstrap_stop(f->api);
    expect_recovery(f);
}

static void a_rejected_heartbeat_is_a_problem(void **state)
{
    static const char leases[] = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
    struct fixture *f = *state;
    deny_all(f);
    expect(send_as(f, "ann", "POST", leases, "{'metadata':{'name':'n'}}"), 422);
    expect_recovery(f);
    expect(send_as(f, "system:node:gone", "POST", leases, "{'metadata':{'name':'gone'}}"), 422);
    expect_reported(f, "\"problems\":[\"a node's heartbeat needs a write that was rejected");
    fixture_pass(f, 60 * 1000);
    expect_recovery(f);
    expect(send_as(f, "system:node:n", "POST", leases, "{'metadata':{'name':'n'}}"), 422);
    expect_reported(f, "by system:node:n;");
    change(f, "PATCH", BINDING, "{'spec':{'validationActions':['Audit']}}");
    expect(send_as(f, "system:node:n", "POST", leases, "{'metadata':{'name':'n'}}"), 201);
    expect_recovery(f);
}

static void warnings_end_with_their_policy(void **state)
{
    struct fixture *f = *state;
    deny_all(f);
    expect(send_as(f, "system:node:n", "POST", "/api/v1/nodes", "{'metadata':{'name':'n'}}"), 422);
    fixture_pass(f, 2 * 60 * 1000);
    expect_reported(f, "\"warnings\":[\"a node's status needs a write that was rejected");
    change(f, "DELETE", BINDING, "");
    expect_recovery(f);
}

static void rejected_endpoints_of_cluster_dns_are_reported(void **state)
{
    static const char slices[] = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices";
    static const char user[] = "system:serviceaccount:kube-system:endpointslice-controller";
    static const char dns[] = "{'metadata':{'name':'kube-dns-nodes-0'},'addressType':'IPv4'}";
    struct fixture *f = *state;
    deny_all(f);
    expect(send_as(f, user, "POST", slices, "{'metadata':{'name':'a'},'addressType':'IPv4'}"), 422);
    expect_recovery(f);
    expect(send_as(f, user, "POST", slices, dns), 422);
    expect_reported(f, "\"warnings\":[\"cluster DNS needs a write that was rejected");
    change(f, "PATCH", BINDING, "{'spec':{'validationActions':['Audit']}}");
    expect(send_as(f, user, "POST", slices, dns), 201);
    expect_recovery(f);
}

static void add_policy(struct fixture *f, bool mutating, int number, const char *spec)
{
    const char *path = mutating ? ADMISSION "mutatingadmission" : ADMISSION "validatingadmission";
    change(f, "POST", arena_printf(&f->arena, "%spolicies", path),
           arena_printf(&f->arena,
                        "{'metadata':{'name':'p%d'},'spec':{%s," MATCH("serviceaccounts") "}}",
                        number, spec));
    change(f, "POST", arena_printf(&f->arena, "%spolicybindings", path),
           arena_printf(&f->arena, "{'metadata':{'name':'p%d'},'spec':{'policyName':'p%d'%s}}",
                        number, number, mutating ? "" : ",'validationActions':['Deny']"));
}

static void costly_policies_pause_and_all_apply(void **state)
{
#define TEN(name) "[0,1,2,3,4,5,6,7,8,9].all(" name ","
#define COSTLY    TEN("a") TEN("b") TEN("c") TEN("d") "a+b+c+d<99))))"
    static const char path[] = PUBLIC "serviceaccounts?dryRun=All";
    struct fixture *f = *state;
    add_policy(f, false, 0, "'validations':[{'expression':'" COSTLY "'}]");
    add_policy(f, false, 1, "'validations':[{'expression':'size(object.metadata.name) == 1'}]");
    struct answer *cancelled = begin(f, "POST", path, "{\"metadata\":{\"name\":\"a\"}}");
    assert_false(cancelled->ended);
    answer_free(cancelled);
    for (int i = 0; i < 3; i++) /* each adds a label per round */
        add_policy(f, true, i,
                   "'reinvocationPolicy':'IfNeeded','mutations':[{'patchType':'ApplyConfiguration',"
                   "'applyConfiguration':{'expression':'Object{metadata: Object.metadata{labels: "
                   "{string(size(object.metadata.labels)): string(" COSTLY ")}}}'}}]");
    const struct answer *a =
        send_as(f, "ann", "POST", path, "{'metadata':{'name':'a','labels':{'0':''}}}");
    expect(a, 201);
    assert_int_equal(json_count(json_path(a->json, "metadata.labels")), 1 + 2 * 3);
    expect(send_as(f, "ann", "POST", path, "{'metadata':{'name':'ab','labels':{'0':''}}}"), 422);
}

/* Stores objects with a very long array between `start` and `end`, without validation. */
static void create_large(struct fixture *f, const char *collection, int count, const char *start,
                         const char *end)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    buf_printf(&text, "{\"metadata\":{\"name\":\"large\"},%s{}", start);
    for (int i = 0; i < 390 * 1000; i++)
        buf_puts(&text, ",{}");
    buf_puts(&text, end);
    for (int n = 0; n < count; n++) {
        const char *key = arena_printf(&f->arena, "%s/large-%d", collection, n);
        assert_int_equal(node_put(&f->node, key, buf_cstr(&text)), 0);
    }
}

static void configuration_that_is_too_large_to_load_is_reported(void **state)
{
    struct fixture *f = *state;
    api_free(f->api);
    f->api = NULL;
    create_large(f, "/flowcontrol.apiserver.k8s.io/flowschemas", 2,
                 "\"spec\":{\"rules\":[{\"resourceRules\":[", "]}]}}");
    create_large(f, "/admissionregistration.k8s.io/validatingwebhookconfigurations", 2,
                 "\"webhooks\":[{\"rules\":[", "]}]}");
    fixture_restart(f);
    expect(send_as(f, "admin", "PATCH", INFO, "{'data':{'a':'b'}}"), 500);
    expect_reported(f, "PriorityLevelConfigurations cannot be loaded");
    expect_reported(f, "webhook configurations cannot be loaded");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(nothing_is_written_if_nothing_differs),
        TEST(a_rejection_is_reported_and_holds_up_nothing),
        TEST(what_an_upgrade_adds_is_exempt),
        TEST(a_name_alone_is_not_exempt),
        TEST(an_immutable_object_a_finalizer_and_a_quota_are_named),
        TEST(a_terminating_namespace_comes_back),
        TEST(a_mutation_that_undoes_the_write_is_reported),
        TEST(a_rejected_heartbeat_is_a_problem),
        TEST(warnings_end_with_their_policy),
        TEST(rejected_endpoints_of_cluster_dns_are_reported),
        TEST(costly_policies_pause_and_all_apply),
        TEST(configuration_that_is_too_large_to_load_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
