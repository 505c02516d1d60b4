/* The edges of what users and nodes are granted: each allowed request beside its refused twin. */
#include "../api_fixture.h"
#include "controlplane/api/auth/auth.h"

#define RBAC  "/apis/rbac.authorization.k8s.io/v1"
#define ROLES RBAC "/clusterroles"

/* user: NULL for an administrator. The body has ' for ". */
static struct answer *as(struct fixture *f, const char *user, const char *method, const char *path,
                         const char *body)
{
    static const char *const no_groups[] = {NULL};
    const struct api_peer peer = {.has_cert = true, .cert_user = user, .cert_groups = no_groups};
    char *json = arena_strdup(&f->arena, body);
    for (char *c = json; *c; c++)
        *c = *c == '\'' ? '"' : *c;
    return ask_with(f, user ? &peer : NULL, method, path, NULL, NULL, json);
}

static void create(struct fixture *f, const char *path, const char *body)
{
    expect(as(f, NULL, "POST", path, body), 201);
}

static void bind_role(struct fixture *f, const char *user, const char *role)
{
    create(f, RBAC "/clusterrolebindings",
           arena_printf(&f->arena,
                        "{'metadata':{'name':'%s'},'subjects':[{'kind':'User','name':'%s'}],"
                        "'roleRef':{'kind':'ClusterRole','name':'%s'}}",
                        user, user, role));
}

/* jane may edit roles and bindings, and root may do anything. Neither is in system:masters. */
static int setup(void **state)
{
    fixture_setup_boot(state);
    create(*state, ROLES,
           "{'metadata':{'name':'editor'},'rules':[{'verbs':['create','patch'],'apiGroups':['*'],"
           "'resources':['clusterroles','clusterrolebindings']}]}");
    bind_role(*state, "jane", "editor");
    bind_role(*state, "root", "cluster-admin");
    return 0;
}

static void labelling_a_role_needs_its_permissions(void **state)
{
    static const char label[] =
        "{'metadata':{'labels':{'rbac.authorization.k8s.io/aggregate-to-view':'true'}}}";
    expect(as(*state, "jane", "PATCH", ROLES "/cluster-admin", label), 403);
    expect(as(*state, "jane", "PATCH", ROLES "/editor", label), 200);
    expect(as(*state, "root", "PATCH", ROLES "/cluster-admin", label), 200);
}

static void only_garbage_collection_fields_are_exempt_from_the_check(void **state)
{
    static const char *const paths[] = {ROLES "/cluster-admin", RBAC "/clusterrolebindings/root"};
    static const char freeze[] =
        "{'metadata':{'annotations':{'rbac.authorization.kubernetes.io/autoupdate':'false'}}}";
    for (size_t i = 0; i < 2; i++) {
        expect(as(*state, "jane", "PATCH", paths[i], freeze), 403);
        expect(as(*state, "jane", "PATCH", paths[i], "{'metadata':{'finalizers':['a.b/c']}}"), 200);
    }
}

static void adding_or_removing_an_aggregation_rule_needs_all_permissions(void **state)
{
    static const char role[] = "{'metadata':{'name':'sum'},'aggregationRule':{"
                               "'clusterRoleSelectors':[{'matchLabels':{'a':'b'}}]}}";
    expect(as(*state, "jane", "POST", ROLES, role), 403);
    expect(as(*state, "root", "POST", ROLES, role), 201);
    expect(as(*state, "jane", "PATCH", ROLES "/sum", "{'aggregationRule':null}"), 403);
    expect(as(*state, "root", "PATCH", ROLES "/sum", "{'aggregationRule':null}"), 200);
}

#define LEASES   "coordination.k8s.io", "leases"
#define CSINODES "storage.k8s.io", "csinodes"
#define SLICES   "resource.k8s.io", "resourceslices"
#define REQUESTS "certificates.k8s.io", "podcertificaterequests"
#define MACHINES "machine.keelson.dev", "nodemachines"

/* Of node n1. */
static const struct grant {
    const char *group, *resource, *subresource, *ns, *name, *selector;
    const char *verbs; /* all that are allowed */
} grants[] = {
    {"", "secrets", "", "default", "s", "", "get list watch"},
    {"", "secrets", "", "other", "s", "", ""},
    {"", "secrets", "", "", "s", "", ""},
    {"", "secrets", "", "default", "", "", ""},
    {"", "secrets", "status", "default", "s", "", ""},
    {"", "configmaps", "", "default", "s", "", ""},
    {"", "persistentvolumeclaims", "", "default", "c", "", "get"},
    {"", "persistentvolumeclaims", "status", "default", "c", "", "update patch"},
    {"", "persistentvolumeclaims", "status", "default", "other", "", ""},
    {"", "persistentvolumes", "", "", "local-n1", "", "get patch"},
    {"", "persistentvolumes", "status", "", "local-n1", "", ""},
    {"", "persistentvolumes", "", "", "local-n2", "", ""},
    {"", "persistentvolumes", "", "", "claimed", "", "get"},
    {"", "persistentvolumes", "", "", "", "", ""},
    {"", "serviceaccounts", "", "default", "default", "", "get"},
    {"", "serviceaccounts", "token", "default", "default", "", "create"},
    {"", "serviceaccounts", "token", "kube-system", "default", "", ""},
    {"", "pods", "exec", "default", "p", "", ""},
    {"", "pods", "eviction", "default", "p", "", "create"},
    {"", "pods", "", "", "", "spec.nodeName=n1", "list watch create delete"},
    {"", "pods", "", "", "", "spec.nodeName!=n1", "create delete"},
    {"", "nodes", "", "", "n1", "", "get list watch create update patch"},
    {"", "nodes", "", "", "n2", "", "create update patch"},
    {"", "nodes", "proxy", "", "n1", "", ""},
    {LEASES, "", "kube-node-lease", "n1", "", "get create update patch delete"},
    {LEASES, "", "kube-node-lease", "n2", "", "create"},
    {LEASES, "", "kube-system", "n1", "", ""},
    {CSINODES, "", "", "n1", "", "get create update patch delete"},
    {CSINODES, "", "", "n2", "", "create"},
    {CSINODES, "status", "", "n1", "", ""},
    {SLICES, "", "", "", "spec.nodeName=n1", "list watch create deletecollection"},
    {SLICES, "", "", "", "spec.nodeName=n2", "create"},
    {SLICES, "status", "", "", "spec.nodeName=n1", ""},
    {REQUESTS, "", "default", "", "spec.nodeName=n1", "list watch create"},
    {REQUESTS, "", "default", "r", "", "create"},
    {REQUESTS, "status", "default", "r", "", ""},
    {MACHINES, "", "", "n1", "", "get list watch create"},
    {MACHINES, "", "", "n2", "", "create"},
    {MACHINES, "status", "", "n1", "", "get update patch"},
    {MACHINES, "status", "", "n2", "", ""},
    {MACHINES, "reset", "", "n1", "", ""},
    {"machine.keelson.dev", "certificaterevocations", "", "", "r", "", "get list watch"},
    {"machine.keelson.dev", "backups", "content", "", "now", "", ""},
};

static void assert_verbs(struct fixture *f, const struct user *user, const struct grant *g,
                         const char *expected)
{
    static const char *const verbs[] = {"get",    "list",  "watch",  "create",
                                        "update", "patch", "delete", "deletecollection"};
    struct buf allowed CLEANUP_BUF = {.max_bytes = 256};
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        const struct auth_ask query = {.user = user,
                                       .verb = verbs[i],
                                       .is_resource = true,
                                       .group = g->group,
                                       .version = "v1",
                                       .resource = g->resource,
                                       .subresource = g->subresource,
                                       .ns = g->ns,
                                       .name = g->name,
                                       .path = "",
                                       .field_selector = str_of(g->selector)};
        if (node_authorizer_allows(f->api, &query, NULL))
            buf_printf(&allowed, "%s%s", buf_len(&allowed) ? " " : "", verbs[i]);
    }
    if (!str_is(buf_str(&allowed), expected))
        fail_msg("%s %s/%s/%s %s: %s may '%s', not '%s'", g->resource, g->ns, g->name,
                 g->subresource, g->selector, user->name, buf_cstr(&allowed), expected);
}

static void create_volume(struct fixture *f, const char *name, const char *node, const char *claim)
{
    create(f, "/api/v1/persistentvolumes",
           arena_printf(&f->arena,
                        "{'metadata':{'name':'%s','labels':{'machine.keelson.dev/node':'%s'}},"
                        "'spec':{'capacity':{'storage':'1Gi'},'accessModes':['ReadWriteOnce'],"
                        "'hostPath':{'path':'/v'},'claimRef':{'namespace':'default','name':'%s'}}}",
                        name, node, claim));
}

/* Admission narrows the writes further, and roles add some reads. */
static void a_node_is_authorized_for_exactly_these_verbs(void **state)
{
    const char *groups[] = {"system:nodes"};
    const struct user node = {.name = "system:node:n1", .groups = groups, .group_count = 1};
    const struct user without_prefix = {.name = "n1", .groups = groups, .group_count = 1};
    const struct user without_group = {.name = "system:node:n1"};
    create(*state, "/api/v1/namespaces/default/pods",
           "{'metadata':{'name':'p'},'spec':{'nodeName':'n1','containers':[{'name':'c','image':"
           "'i'}],'volumes':[{'name':'a','persistentVolumeClaim':{'claimName':'c'}},"
           "{'name':'b','secret':{'secretName':'s'}}]}}");
    create_volume(*state, "local-n1", "n1", "other");
    create_volume(*state, "local-n2", "n2", "other");
    create_volume(*state, "claimed", "n2", "c");
    for (size_t i = 0; i < sizeof grants / sizeof grants[0]; i++) {
        assert_verbs(*state, &node, &grants[i], grants[i].verbs);
        assert_verbs(*state, &without_prefix, &grants[i], "");
        assert_verbs(*state, &without_group, &grants[i], "");
    }
}

static void a_reference_grants_access_until_its_last_pod_is_deleted(void **state)
{
    static const struct grant references[] = {
        {"", "secrets", "", "default", "pull", "", "get list watch"},
        {"", "secrets", "", "default", "env", "", "get list watch"},
        {"", "configmaps", "", "default", "env", "", "get list watch"},
        {"resource.k8s.io", "resourceclaims", "", "default", "gpu", "", "get"},
    };
    struct fixture *f = *state;
    const char *groups[] = {"system:nodes"};
    const struct user node = {.name = "system:node:n1", .groups = groups, .group_count = 1};
    const struct user other = {.name = "system:node:n2", .groups = groups, .group_count = 1};
    for (int pod = 0; pod < 2; pod++)
        create(f, "/api/v1/namespaces/default/pods",
               arena_printf(
                   &f->arena,
                   "{'metadata':{'name':'p%d'},'spec':{'nodeName':'n1',"
                   "'terminationGracePeriodSeconds':0,'imagePullSecrets':[{'name':'pull'}],"
                   "'resourceClaims':[{'name':'a','resourceClaimName':'gpu'}],"
                   "'containers':[{'name':'c','image':'i','env':["
                   "{'name':'A','valueFrom':{'secretKeyRef':{'name':'env','key':'k'}}},"
                   "{'name':'B','valueFrom':{'configMapKeyRef':{'name':'env','key':'k'}}}]}]}}",
                   pod));
    for (int left = 1; left >= 0; left--) {
        const char *path = arena_printf(&f->arena, "/api/v1/namespaces/default/pods/p%d", left);
        expect(as(f, NULL, "DELETE", path, "{}"), 200);
        for (size_t i = 0; i < sizeof references / sizeof references[0]; i++) {
            assert_verbs(f, &node, &references[i], left ? references[i].verbs : "");
            assert_verbs(f, &other, &references[i], "");
        }
    }
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(labelling_a_role_needs_its_permissions),
        T(only_garbage_collection_fields_are_exempt_from_the_check),
        T(adding_or_removing_an_aggregation_rule_needs_all_permissions),
        T(a_node_is_authorized_for_exactly_these_verbs),
        T(a_reference_grants_access_until_its_last_pod_is_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
