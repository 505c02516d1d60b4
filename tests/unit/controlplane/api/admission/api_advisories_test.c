/* Rules from upstream's security advisories. The fixture has no network. */
#include "../api_fixture.h"

#define DEFAULT   "/api/v1/namespaces/default"
#define PODS      DEFAULT "/pods"
#define NODE      "/api/v1/nodes/n1"
#define ADMISSION "/apis/admissionregistration.k8s.io/v1/validatingadmission"
#define PLAIN     "containers: [{name: c, image: i}]"
#define ENV \
    "[{name: e, image: i, env: [{name: V, valueFrom: {secretKeyRef: {key: k, name: *s }}}]}]"
#define ENV_FROM "[{name: e, image: i, envFrom: [{secretRef: {name: *s }}]}]"
#define COUNT(x) (sizeof(x) / sizeof((x)[0]))
#define SEND(peer, method, path, ...) \
    ask_with(f, peer, method, path, "application/yaml", NULL, arena_printf(&f->arena, __VA_ARGS__))

static const char *const node_groups[] = {"system:nodes", NULL};
static const struct api_peer node = {
    .has_cert = true, .cert_user = "system:node:n1", .cert_groups = node_groups};

static void expect_text(const struct answer *a, int status, const char *text)
{
    expect(a, status);
    if (!strstr(at(a, "message"), text))
        fail_msg("no '%s' in: %s", text, at(a, "message"));
}

static const char *create_node(struct fixture *f)
{
    struct answer *a = SEND(NULL, "POST", "/api/v1/nodes", "metadata: {name: n1}");
    expect(a, 201);
    return arena_strdup(&f->arena, at(a, "metadata.uid"));
}

static void expect_only_listed(struct fixture *f, bool ephemeral, const char *spec)
{
    for (int listed = 0; listed < 2; listed++) {
        /* The subresource ignores a service account in the request. */
        struct answer *a =
            SEND(NULL, ephemeral ? "PUT" : "POST",
                 ephemeral ? PODS "/p/ephemeralcontainers?dryRun=All" : PODS "?dryRun=All",
                 "metadata: {name: p, labels: {a: &s %s}}\nspec: {serviceAccountName: %s, %s}",
                 listed ? "listed" : "other", ephemeral ? "default" : "limited", spec);
        if (listed)
            expect(a, ephemeral ? 200 : 201);
        else
            expect_text(a, 403, "\"other\" is not allowed because service account limited");
    }
}

/* CVE-2023-2728, CVE-2024-3177 */
static void mountable_secrets_limit_every_kind_of_container(void **state)
{
    struct fixture *f = *state;
    expect(SEND(NULL, "POST", DEFAULT "/serviceaccounts",
                "metadata:\n name: limited\n"
                " annotations: {kubernetes.io/enforce-mountable-secrets: 'true'}\n"
                "secrets: [{name: listed}]\nimagePullSecrets: [{name: listed}]"),
           201);
    expect_only_listed(f, false, "containers: " ENV);
    expect_only_listed(f, false, "containers: " ENV_FROM);
    expect_only_listed(f, false, PLAIN ", initContainers: " ENV);
    expect_only_listed(f, false, PLAIN ", initContainers: " ENV_FROM);
    expect_only_listed(f, false, PLAIN ", volumes: [{name: v, secret: {secretName: *s }}]");
    expect_only_listed(f, false, PLAIN ", imagePullSecrets: [{name: *s }]");
    expect(SEND(NULL, "POST", PODS,
                "metadata: {name: p}\nspec: {serviceAccountName: limited, " PLAIN "}"),
           201);
    expect_only_listed(f, true, "ephemeralContainers: " ENV);
    expect_only_listed(f, true, "ephemeralContainers: " ENV_FROM);
}

static struct answer *create_mirror(struct fixture *f, const struct api_peer *peer, const char *uid,
                                    const char *spec)
{
    return SEND(peer, "POST", PODS,
                "metadata:\n name: p\n annotations: {kubernetes.io/config.mirror: a}\n"
                " ownerReferences:\n"
                " - {apiVersion: v1, kind: Node, name: n1, uid: '%s', controller: true}\n"
                "spec: {nodeName: n1, " PLAIN ", %s}",
                uid, spec);
}

/* CVE-2025-4563 */
static void mirror_pods_reference_no_api_objects(void **state)
{
    static const char *const cases[][2] = {
        {"serviceAccountName: default", "serviceaccounts"},
        {"imagePullSecrets: [{name: s}]", "secrets"},
        {"serviceAccount: default", "serviceaccounts"},
        {"resourceClaims: [{name: a, resourceClaimName: b}]", "resourceclaims"},
        {"resourceClaims: [{name: a, resourceClaimTemplateName: b}]", "resourceclaims"},
        {"volumes: [{name: v, configMap: {name: c}}]", "configmaps"},
        {"volumes: [{name: v, csi: {driver: d}}]", "csidrivers"},
        {"volumes: [{name: v, persistentVolumeClaim: {claimName: c}}]", "persistentvolumeclaims"},
        {"volumes: [{name: v, projected: {sources: [{serviceAccountToken: {path: t}}]}}]",
         "serviceaccounts"},
    };
    struct fixture *f = *state;
    const char *uid = create_node(f);
    for (size_t i = 0; i < COUNT(cases); i++)
        expect_text(create_mirror(f, &node, uid, cases[i][0]), 403, cases[i][1]);
    for (size_t i = 0; i < 2; i++)
        expect_text(create_mirror(f, NULL, uid, cases[i][0]), 403, "a mirror pod may not");
    expect(create_mirror(f, &node, uid, "volumes: [{name: v, emptyDir: {}}]"), 201);
    expect_text(ask_with(f, &node, "PATCH", PODS "/p/status", NULL, NULL,
                         "{\"status\":{\"resourceClaimStatuses\":[{\"name\":\"a\"}]}}"),
                403, "cannot update resource claim");
    expect_text(ask_with(f, &node, "PATCH", PODS "/p/status", NULL, NULL,
                         "{\"status\":{\"extendedResourceClaimStatus\":"
                         "{\"resourceClaimName\":\"a\"}}}"),
                403, "cannot update extended resource claim");
}

static struct answer *proxy_to(struct fixture *f, const char *address, int port)
{
    expect(SEND(NULL, "PUT", NODE "/status",
                "metadata: {name: n1}\nstatus:\n addresses: [{type: InternalIP, address: '%s'}]\n"
                " daemonEndpoints: {kubeletEndpoint: {Port: %d}}",
                address, port),
           200);
    return ask(f, "GET", NODE "/proxy/healthz", NULL);
}

/* CVE-2022-3294, CVE-2020-8562 */
static void proxy_addresses_are_checked_in_every_spelling(void **state)
{
    static const char *const refused[] = {
        "127.0.0.1", "::ffff:127.0.0.1", "::ffff:7f00:1", "0:0:0:0:0:0:0:1",  "0::0",
        "FE80::7",   "FF02::1",          "230.0.0.1",     "::ffff:10.0.2.15", "node.example"};
    struct fixture *f = *state;
    create_node(f);
    for (size_t i = 0; i < COUNT(refused); i++)
        expect_text(proxy_to(f, refused[i], 10250), 400, "address not allowed");
    expect_text(proxy_to(f, "10.0.2.15", 6443), 400, "address not allowed");
    assert_true(proxy_to(f, "10.0.2.15", 10250)->proxied);
    assert_true(proxy_to(f, "2001:db8::7", 10250)->proxied);
}

/* CVE-2021-25737 */
static void endpoints_cannot_be_local_addresses(void **state)
{
    static const char *const addresses[] = {"192.0.2.7", "127.0.0.1", "169.254.7.7",
                                            "::1",       "fe80::7",   "::ffff:127.0.0.1"};
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT(addresses); i++) {
        expect(SEND(NULL, "POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
                    "metadata: {name: e%zu}\naddressType: %s\nendpoints: [{addresses: ['%s']}]", i,
                    strchr(addresses[i], ':') ? "IPv6" : "IPv4", addresses[i]),
               i ? 422 : 201);
        expect(SEND(NULL, "POST", DEFAULT "/endpoints",
                    "metadata: {name: e%zu}\nsubsets: [{addresses: [{ip: '%s'}]}]", i,
                    addresses[i]),
               i ? 422 : 201);
    }
}

/* CVE-2021-25735, CVE-2016-1905 */
static void admission_sees_the_stored_and_the_patched_node(void **state)
{
    static const char label[] = "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}";
    struct fixture *f = *state;
    create_node(f);
    expect(SEND(NULL, "POST", ADMISSION "policies",
                "metadata: {name: p}\nspec:\n matchConstraints:\n  resourceRules:\n"
                "  - {apiGroups: [''], apiVersions: [v1], operations: [UPDATE], "
                "resources: [nodes, nodes/status]}\n"
                " validations:\n"
                " - expression: has(object.metadata.labels) == has(oldObject.metadata.labels)"),
           201);
    expect(SEND(NULL, "POST", ADMISSION "policybindings",
                "metadata: {name: b}\nspec: {policyName: p, validationActions: [Deny]}"),
           201);
    expect_text(ask(f, "PATCH", NODE, label), 422, "failed expression");
    expect_text(ask(f, "PATCH", NODE "/status", label), 422, "failed expression");
    expect_text(SEND(NULL, "PUT", NODE, "metadata: {name: n1, labels: {a: b}}"), 422,
                "failed expression");
    expect(ask(f, "PATCH", NODE, "{\"spec\":{\"unschedulable\":true}}"), 200);
}

/* CVE-2019-1002100 */
static void a_json_patch_has_at_most_10000_operations(void **state)
{
    struct fixture *f = *state;
    CLEANUP_BUF struct buf patch = {.max_bytes = 1 << 20};
    for (int i = 0; i <= 10000; i++)
        buf_printf(&patch, "%c{\"op\":\"remove\",\"path\":\"/a\"}", i ? ',' : '[');
    buf_putc(&patch, ']');
    expect_text(
        ask_with(f, NULL, "PATCH", DEFAULT, "application/json-patch+json", NULL, buf_cstr(&patch)),
        413, "maximum operations");
}

/* CVE-2020-8552 */
static void clients_cannot_choose_metric_labels(void **state)
{
    static const char *const paths[] = {"/xyzzy", "/apis/xyzzy/xyzzy/xyzzy", "/healthz/xyzzy",
                                        PODS "/xyzzy/xyzzy", PODS "?dryRun=xyzzy"};
    static const char *const methods[] = {"GET", "POST", "xyzzy"};
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT(paths); i++)
        for (size_t m = 0; m < COUNT(methods); m++)
            ask_with(f, NULL, methods[m], paths[i], "text/xyzzy", "text/xyzzy,*/*", "{}");
    const char *metrics = buf_cstr(&ask(f, "GET", "/metrics", NULL)->body);
    assert_non_null(strstr(metrics, "verb=\"other\""));
    assert_null(strstr(metrics, "xyzzy"));
}

/* CVE-2015-5305, CVE-2022-3162 */
static void names_cannot_traverse_storage_keys(void **state)
{
    static const char *const names[] = {"..", "../clusterroles/x", "a/b", "a%2fb"};
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT(names); i++)
        expect_text(SEND(NULL, "POST",
                         "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles",
                         "metadata: {name: '%s'}", names[i]),
                    422, "metadata.name");
    expect(ask(f, "GET", "/api/v1/namespaces/../configmaps", NULL), 400);
    expect(ask(f, "GET", "/api/v1/namespaces/%2e%2e/configmaps?watch=1", NULL), 400);
}

/* CVE-2015-7528 */
static void a_log_request_names_a_container_of_its_pod(void **state)
{
    struct fixture *f = *state;
    create_node(f);
    proxy_to(f, "192.0.2.7", 10250);
    expect(SEND(NULL, "POST", PODS, "metadata: {name: p}\nspec: {nodeName: n1, " PLAIN "}"), 201);
    assert_true(ask(f, "GET", PODS "/p/log?container=c", NULL)->proxied);
    expect_text(ask(f, "GET", PODS "/p/log?container=../q/c", NULL), 400, "not valid for pod");
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(mountable_secrets_limit_every_kind_of_container),
        T(mirror_pods_reference_no_api_objects),
        T(proxy_addresses_are_checked_in_every_spelling),
        T(endpoints_cannot_be_local_addresses),
        T(admission_sees_the_stored_and_the_patched_node),
        T(a_json_patch_has_at_most_10000_operations),
        T(clients_cannot_choose_metric_labels),
        T(names_cannot_traverse_storage_keys),
        T(a_log_request_names_a_container_of_its_pod),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
