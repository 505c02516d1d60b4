/* Streams, anonymous access, impersonation, the service account issuer and unused tokens. */
#include "../api_fixture.h"

#include "controlplane/api/auth/signing/token_renewal.h"
#include "lib/codec/jwt.h"

#define NS      "/api/v1/namespaces/default"
#define RBAC    "/apis/rbac.authorization.k8s.io/v1"
#define DEFAULT "https://kubernetes.default.svc.cluster.local"
#define JWKS    "/openid/v1/jwks"

static const struct api_peer nobody = {.address = "192.0.2.1"};
static const struct api_peer jane = {.has_cert = true, .cert_user = "jane"};

/* JSON is written with single quotes here. */
static const char *requote(char *text)
{
    for (char *c = text; (c = strchr(c, '\''));)
        *c = '"';
    return text;
}
#define TEXT(f, ...) requote(arena_printf(&(f)->arena, __VA_ARGS__))

static struct answer *create(struct fixture *f, const char *path, const char *body)
{
    struct answer *a = ask(f, "POST", path, TEXT(f, "%s", body));
    expect(a, 201);
    return a;
}

static struct answer *get_as(struct fixture *f, const struct api_peer *peer, const char *path)
{
    return ask_with(f, peer, "GET", path, NULL, NULL, NULL);
}

static struct answer *get_with(struct fixture *f, const char *token, const char *path)
{
    return get_as(f, &(struct api_peer){.authorization = TEXT(f, "Bearer %s", token)}, path);
}

static void configure(struct fixture *f, const char *settings)
{
    const struct str text = str_of(TEXT(f, "%s", settings));
    assert_int_equal(json_parse(&f->arena, text, NULL, &f->settings, NULL), 0);
    fixture_restart(f);
}

static void bind_role(struct fixture *f, const char *role, const char *group)
{
    create(f, RBAC "/clusterrolebindings",
           TEXT(f,
                "{'metadata':{'generateName':'b'},'roleRef':{'kind':'ClusterRole','name':'%s'},"
                "'subjects':[{'kind':'Group','name':'%s'}]}",
                role, group));
    fixture_turn(f, 3);
}

static void grant(struct fixture *f, const char *verb, const char *group, const char *resource)
{
    const char *role = TEXT(f,
                            "{'metadata':{'generateName':'r'},'rules':[{'verbs':['%s'],"
                            "'apiGroups':['%s'],'resources':['%s']}]}",
                            verb, group, resource);
    f->impersonate = f->impersonate_group = NULL;
    bind_role(f, at(create(f, RBAC "/clusterroles", role), "metadata.name"),
              "system:authenticated");
}

static void create_pod(struct fixture *f)
{
    create(f, "/api/v1/nodes",
           "{'metadata':{'name':'n'},"
           "'status':{'addresses':[{'type':'InternalIP','address':'192.0.2.7'}]}}");
    create(
        f, NS "/pods",
        "{'metadata':{'name':'p'},'spec':{'nodeName':'n','containers':[{'name':'c','image':'i'}],"
        "'volumes':[{'name':'v','secret':{'secretName':'mounted'}}]}}");
}

static void expect_streams(struct fixture *f, bool allowed)
{
    static const char *const paths[] = {
        NS "/pods/p/exec?command=id&stdout=1",
        NS "/pods/p/attach?stdout=1",
        NS "/pods/p/portforward",
        "/api/v1/nodes/n/proxy/exec/default/p/c?command=id",
        "/api/v1/nodes/https:n:10250/proxy/attach/default/p/c",
        "/api/v1/nodes/n/proxy/portForward/default/p",
        "/api/v1/nodes/n/proxy//logs/../%65xec%2Fdefault/p/c",
    };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        const struct answer *a = get_as(f, &jane, paths[i]);
        if (allowed ? !a->proxied : !strstr(at(a, "message"), "cannot create"))
            fail_msg("%s: %d %s", paths[i], a->status, at(a, "message"));
        assert_int_equal(ask_with(f, &jane, "PUT", paths[i], NULL, NULL, NULL)->proxied, allowed);
    }
}

static void streams_need_create(void **state)
{
    struct fixture *f = *state;
    create_pod(f);
    grant(f, "get','update", "*", "*");
    expect_streams(f, false);
    assert_true(get_as(f, &jane, NS "/pods/p/log")->proxied);
    assert_true(get_as(f, &jane, "/api/v1/nodes/n/proxy/metrics")->proxied);
    configure(f, "{'streams_require_create':false}");
    expect_streams(f, true);
    configure(f, "{}");
    grant(f, "create", "", "pods/exec','pods/attach','pods/portforward','nodes/proxy");
    expect_streams(f, true);
}

static void granular_claim_authorization_can_be_disabled(void **state)
{
#define CLAIMS "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
#define DEVICE "'driver':'d','pool':'p','device':'x'"
    struct fixture *f = *state;
    static const char patch[] =
        "{'status':{'devices':[{" DEVICE "}],"
        "'allocation':{'devices':{'results':[{'request':'r'," DEVICE "}]}}}}";
    static const char type[] = "application/merge-patch+json";
    create(f, CLAIMS,
           "{'metadata':{'name':'c'},"
           "'spec':{'devices':{'requests':[{'name':'r','exactly':{'deviceClassName':'c'}}]}}}");
    grant(f, "patch", "resource.k8s.io", "resourceclaims/status");
    const struct answer *a =
        ask_with(f, &jane, "PATCH", CLAIMS "/c/status", type, NULL, TEXT(f, "%s", patch));
    assert_non_null(strstr(at(a, "message"), "cannot patch resource \"resourceclaims/binding\""));
    assert_non_null(strstr(at(a, "message"),
                           "is forbidden: User \"jane\" cannot arbitrary-node:patch resource "
                           "\"resourceclaims/driver\""));
    configure(f, "{'granular_claim_authorization':false}");
    expect(ask_with(f, &jane, "PATCH", CLAIMS "/c/status", type, NULL, TEXT(f, "%s", patch)), 200);
}

static void anonymous_access_follows_its_conditions(void **state)
{
    struct fixture *f = *state;
    static const char *const paths[] = {"/livez", "/livez/ping", JWKS, NS "/pods", NS "/secrets"};
    static const struct {
        const char *anonymous;
        int status[5];
    } cases[] = {
        {"null", {200, 200, 200, 401, 401}},
        {"{'enabled':false}", {401, 401, 401, 401, 401}},
        {"{'enabled':true}", {200, 200, 200, 200, 403}},
        {"{'enabled':true,'conditions':[{'path':'/livez'},{'path':'" NS "/pods'}]}",
         {200, 401, 401, 200, 401}},
    };
    expect(get_as(f, &nobody, JWKS), 403);
    bind_role(f, "system:service-account-issuer-discovery", "system:unauthenticated");
    expect(get_as(f, &nobody, "/.well-known/openid-configuration"), 200);
    bind_role(f, "system:heapster", "system:unauthenticated");
    bind_role(f, "system:monitoring", "system:unauthenticated");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        configure(f, TEXT(f, "{'authentication':{'anonymous':%s}}", cases[i].anonymous));
        for (size_t k = 0; k < sizeof paths / sizeof paths[0]; k++)
            expect(get_as(f, &nobody, paths[k]), cases[i].status[k]);
        expect(get_as(f, &nobody, "/api/v1/namespaces/kube-public/configmaps/cluster-info"), 200);
        expect(get_with(f, "invalid", "/livez"), 401);
    }
}

static const char *new_token(struct fixture *f, const char *spec)
{
    const char *body = TEXT(f, "{'spec':{%s}}", spec);
    return TEXT(f, "%s", at(create(f, NS "/serviceaccounts/default/token", body), "status.token"));
}

#define OF_POD "'boundObjectRef':{'apiVersion':'v1','kind':'Pod','name':'p'}"

static void impersonation_can_be_constrained(void **state)
{
    struct fixture *f = *state;
    static const char *const modes[][3] = {
        {"user-info", "users','groups", "joe"},
        {"serviceaccount", "serviceaccounts", "system:serviceaccount:a:b"},
        {"associated-node", "nodes", "system:node:n"},
        {"arbitrary-node", "nodes", "system:node:other"},
    };
    create_pod(f);
    const char *token = new_token(f, OF_POD);
    grant(f, "get','list", "", "pods");
    for (size_t i = 0; i < 4; i++) {
        grant(f, TEXT(f, "impersonate-on:%s:list", modes[i][0]), "", "pods','services");
        f->impersonate = modes[i][2];
        assert_non_null(
            strstr(at(get_with(f, token, NS "/pods"), "message"), "cannot impersonate:"));
        grant(f, TEXT(f, "impersonate:%s", modes[i][0]), "authentication.k8s.io", modes[i][1]);
        for (size_t k = 0; k < 4; k++) {
            f->impersonate = modes[k][2];
            expect(get_with(f, token, NS "/pods"), k <= i ? 200 : 403);
        }
        f->impersonate = modes[i][2];
        assert_non_null(strstr(at(get_with(f, token, NS "/pods/p"), "message"), "impersonate-on:"));
        expect(get_with(f, token, NS "/services"), i >= 2 ? 200 : 403); /* as system:nodes */
        f->impersonate_group = "developers";
        expect(get_with(f, token, NS "/pods"), i == 0 ? 200 : 403);
        f->impersonate_group = "system:masters";
        expect(get_with(f, token, NS "/pods"), 403);
    }
}

static void tokens_outlive_changes_of_the_issuer(void **state)
{
    struct fixture *f = *state;
    static const char *const settings[][2] = {
        {DEFAULT, ""},
        {"https://a.example", "'issuer':'https://a.example'"},
        {"https://b.example",
         "'issuer':'https://b.example','audiences':['api'],'jwks_uri':'https://b.example/keys'"},
    };
    const char *tokens[3];
    struct jwt t;
    create_pod(f);
    for (size_t i = 0; i < 3; i++) {
        configure(f, TEXT(f, "{'service_account':{%s}}", settings[i][1]));
        tokens[i] = new_token(f, OF_POD ",'expirationSeconds':3607");
        assert_int_equal(jwt_parse(&f->arena, str_of(tokens[i]), &t, NULL), 0);
        assert_string_equal(json_path_cstr(t.payload, "iss"), settings[i][0]);
        assert_non_null(json_get(json_get(t.payload, "kubernetes.io"), "warnafter"));
        for (size_t k = 0; k <= i; k++)
            expect(get_with(f, tokens[k], "/api"), 200);
        expect(get_with(f, new_token(f, "'audiences':['api']"), "/api"), i == 2 ? 200 : 401);
    }
    const struct answer *a = ask(f, "GET", "/.well-known/openid-configuration", NULL);
    assert_string_equal(at(a, "issuer"), "https://b.example");
    assert_string_equal(at(a, "jwks_uri"), "https://b.example/keys");
    const char *for_issuer = new_token(f, "'audiences':['https://b.example']");
    expect(get_with(f, for_issuer, "/api"), 401);
    configure(f, "{}");
    expect(get_with(f, for_issuer, "/api"), 200);
    for (size_t k = 0; k < 3; k++)
        expect(get_with(f, tokens[k], "/api"), 200);
}

static const char *account_uid(struct fixture *f)
{
    return TEXT(f, "%s", at(ask(f, "GET", NS "/serviceaccounts/default", NULL), "metadata.uid"));
}

static void a_token_request_names_the_right_uid(void **state)
{
    struct fixture *f = *state;
    static const char path[] = NS "/serviceaccounts/default/token";
    const char *uid = account_uid(f);
    assert_string_equal(at(create(f, path, "{'spec':{}}"), "metadata.uid"), uid);
    create(f, path, TEXT(f, "{'metadata':{'uid':'%s'},'spec':{}}", uid));
    expect(ask(f, "POST", path, TEXT(f, "{'metadata':{'uid':'other'},'spec':{}}")), 409);
}

static const char *create_token_secret(struct fixture *f, const char *name)
{
#define CLAIM "'kubernetes.io/serviceaccount/"
    const char *claims = TEXT(
        f,
        "{'iss':'kubernetes/serviceaccount','sub':'system:serviceaccount:default:default'," CLAIM
        "namespace':'default'," CLAIM "secret.name':'%s'," CLAIM
        "service-account.name':'default'," CLAIM "service-account.uid':'%s'}",
        name, account_uid(f));
    const char *token = TEXT(f, "%s", forge(f, "{\"alg\":\"ES256\"}", claims));
    create(f, NS "/secrets",
           TEXT(f,
                "{'metadata':{'name':'%s','annotations':{'kubernetes.io/service-account.name':"
                "'default'}},'type':'kubernetes.io/service-account-token',"
                "'stringData':{'token':'%s'}}",
                name, token));
    return token;
}

static void pass_days(struct fixture *f, int64_t days)
{
    fixture_pass(f, 2000);
    fixture_pass(f, days * 24 * 3600 * 1000);
    fixture_turn(f, 100);
}

static void unused_token_secrets_are_invalidated_then_deleted(void **state)
{
    struct fixture *f = *state;
    struct token_renewal *leader;
    const char *used = create_token_secret(f, "used"), *late = create_token_secret(f, "late");
    const char *mounted = create_token_secret(f, "mounted");
    const char *unlisted = create_token_secret(f, "unlisted");
    create_token_secret(f, "unused");
    create_pod(f);
    expect(ask(f, "PUT", NS "/serviceaccounts/default",
               TEXT(f, "{'metadata':{'name':'default'},'secrets':[{'name':'used'},{'name':'late'},"
                       "{'name':'mounted'},{'name':'unused'}]}")),
           200);
    assert_int_equal(token_renewal_new(f->api, &leader), 0);
    pass_days(f, 360);
    const char *review = TEXT(f, "{'spec':{'token':'%s','audiences':['" DEFAULT "']}}", used);
    const struct answer *a = create(f, "/apis/authentication.k8s.io/v1/tokenreviews", review);
    assert_true(json_path_bool(a->json, "status.authenticated", false));
    pass_days(f, 10);
    expect(get_with(f, used, "/api"), 200);
    expect(a = get_with(f, late, "/api"), 401);
    assert_non_null(strstr(a->warning, "kubernetes.io/legacy-token-invalid-since"));
    pass_days(f, 360);
    expect(ask(f, "GET", NS "/secrets/unused", NULL), 200);
    pass_days(f, 10);
    expect(ask(f, "GET", NS "/secrets/unused", NULL), 404);
    expect(get_with(f, mounted, "/api"), 200);
    expect(get_with(f, unlisted, "/api"), 200);
    token_renewal_free(leader);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(streams_need_create),
        T(granular_claim_authorization_can_be_disabled),
        T(anonymous_access_follows_its_conditions),
        T(impersonation_can_be_constrained),
        T(tokens_outlive_changes_of_the_issuer),
        T(a_token_request_names_the_right_uid),
        T(unused_token_secrets_are_invalidated_then_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
