/* Bad values of our annotations are refused, unless they were there before. */
#include "../cases.h"
#include "kube/object_restore/object.h"

#define CORE   "/api/v1/namespaces/default/"
#define CLAIMS CORE "persistentvolumeclaims"
#define SETS   "/apis/apps/v1/namespaces/default/statefulsets"
#define OWN    "machine.keelson.dev/"
#define ROUTES "ingress.keelson.dev/"

#define NETWORKING "/apis/networking.k8s.io/v1/"
#define GATEWAYS   "/apis/gateway.networking.k8s.io/v1/"

#define META(key, value) "\"metadata\":{\"name\":\"x\",\"annotations\":{\"" key "\":\"" value "\"}}"
#define CLAIM_SPEC \
    "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":1}}}"
#define CLAIM(key, value) "{" META(key, value) "," CLAIM_SPEC "}"
#define POD_SPEC(more)    "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]" more "}"
#define POD(key, value)   "{" META(key, value) "," POD_SPEC("") "}"
#define SET(claim)                                                                           \
    "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}}," \
    "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}}," POD_SPEC(                       \
        "") "},"                                                                             \
            "\"volumeClaimTemplates\":[" claim "]}}"
#define SCRATCH(value)                                                                         \
    "{\"metadata\":{\"name\":\"x\"}," POD_SPEC(                                                \
        ",\"volumes\":[{\"name\":\"v\",\"ephemeral\":{\"volumeClaimTemplate\":{\"metadata\":{" \
        "\"annotations\":{\"" OWN "copy-mode\":\"" value "\"}}," CLAIM_SPEC "}}}]") "}"
#define SERVICE(key, value) "{" META(key, value) ",\"spec\":{\"ports\":[{\"port\":80}]}}"
#define PLAIN(key, value)   "{" META(key, value) "}"
#define CLASS(key, value)   "{" META(key, value) ",\"spec\":{\"controller\":\"keelson.dev/ingress\"}}"
#define GATEWAY_CLASS(key, value) \
    "{" META(key, value) ",\"spec\":{\"controllerName\":\"keelson.dev/ingress\"}}"
#define GATEWAY(key, value)                                                                      \
    "{" META(key, value) ",\"spec\":{\"gatewayClassName\":\"x\",\"listeners\":[{\"name\":\"a\"," \
                         "\"port\":80,\"protocol\":\"HTTP\"}]}}"
#define INGRESS(key, value)                                                                      \
    "{" META(key, value) ",\"spec\":{\"defaultBackend\":{\"service\":{\"name\":\"a\",\"port\":{" \
                         "\"number\":80}}}}}"
#define STORAGE_CLASS(key, value) "{" META(key, value) ",\"provisioner\":\"a\"}"
#define CLASSES                   NETWORKING "ingressclasses"

static void bad_values_are_refused(void **state)
{
#define ROW(path, make, key, good, bad) {path, make(key, good), make(key, bad)}
    static const char *const rows[][3] = {
        ROW(CLAIMS, CLAIM, OWN "copy-mode", "live", "fast"),
        ROW(CLAIMS, CLAIM, OWN "copy-mode", "", "Live"),
        ROW(CLAIMS, CLAIM, OWN "max-pause-seconds", "30", "31"),
        ROW(CLAIMS, CLAIM, OWN "encrypted", "true", "True"),
        ROW(CORE "pods", POD, OWN "networks", "lan, storage=10.0.5.70", "lan=nowhere"),
        ROW(CORE "pods", POD, OWN "networks", "a,b,c,d,", "a,b,c,d,e"),
        ROW(CORE "services", SERVICE, OWN "address-pool", "lan", "no pool"),
        ROW("/api/v1/nodes", PLAIN, OWN "tunnel", "wireguard", "wg"),
        {SETS, SET(CLAIM(OWN "copy-mode", "live")), SET(CLAIM(OWN "copy-mode", "fast"))},
        {CORE "pods", SCRATCH("live"), SCRATCH("fast")},
    };
    struct fixture *f = *state;
    ask(f, "POST", CORE "serviceaccounts", "{\"metadata\":{\"name\":\"default\"}}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *path = arena_printf(&f->arena, "%s?dryRun=All", rows[i][0]);
        expect(ask(f, "POST", path, rows[i][1]), 201);
        path = arena_printf(&f->arena, "%s?dryRun=All", rows[i][0]);
        const struct answer *refusal = ask(f, "POST", path, rows[i][2]);
        expect(refusal, 422);
        assert_non_null(strstr(at(refusal, "message"), "metadata.annotations["));
    }
}

static void what_an_earlier_release_ran_is_accepted_with_a_warning(void **state)
{
    static const char *const rows[][2] = {
        {CORE "services", SERVICE(OWN "metallb-annotations", "1")},
        {CORE "configmaps", PLAIN(OWN "trial-exempt", "True")},
        {"/api/v1/namespaces", PLAIN("keelson.dev/classless-ingress", "off")},
        {CLAIMS "?fieldManager=" RESTORE_MANAGER, CLAIM(OWN "copy-mode", "fast")},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct answer *created = ask(*state, "POST", rows[i][0], rows[i][1]);
        expect(created, 201);
        assert_non_null(strstr(created->warning, "has an invalid value: it must be"));
    }
}

static void a_bad_value_with_which_the_object_works_gets_a_warning(void **state)
{
    static const char *const rows[][3] = {
        ROW(CLASSES, CLASS, ROUTES "http-port", "0", "65536"),
        ROW(CLASSES, CLASS, ROUTES "https-port", "8443", "off"),
        ROW(CLASSES, CLASS, ROUTES "address", "192.0.2.1, 2001:db8::1,", "192.0.2.1,nodes"),
        ROW(CLASSES, CLASS, ROUTES "address", "dedicated", "Dedicated"),
        ROW(CLASSES, CLASS, ROUTES "load-balancer-class", "example.com/lb", "my lb"),
        ROW(CLASSES, CLASS, ROUTES "service-annotations", "{}", "{\\\"a\\\":1}"),
        ROW(GATEWAYS "gatewayclasses", GATEWAY_CLASS, ROUTES "https-port", "0", "off"),
        ROW(CLASSES, CLASS, ROUTES "trusted-proxies", "10.0.0.0/8, ::1,", "10.0.0.0/33"),
        ROW(CLASSES, CLASS, ROUTES "proxy-protocol-from", "10.0.0.1", "all"),
        ROW(CLASSES, CLASS, ROUTES "metrics-from", "0.0.0.0/0", "*"),
        ROW(CLASSES, CLASS, ROUTES "metrics-port", "0", "off"),
        ROW(CLASSES, CLASS, ROUTES "client-connections", "0", "-1"),
        ROW(CLASSES, CLASS, ROUTES "access-log", "false", "off"),
        ROW(CLASSES, CLASS, ROUTES "shared-hosts", "true", "yes"),
        ROW(CLASSES, CLASS, ROUTES "external-names", "true", "yes"),
        ROW(CLASSES, CLASS, ROUTES "node-ports", "true", "yes"),
        ROW(CLASSES, CLASS, ROUTES "acme-directory", "https://ca.test/d", "http://ca.test/d"),
        ROW(CLASSES, CLASS, ROUTES "acme-trust",
            "-----BEGIN CERTIFICATE-----\\nAAAA\\n-----END CERTIFICATE-----", "AAAA"),
        ROW(GATEWAYS "gatewayclasses", GATEWAY_CLASS, ROUTES "trusted-proxies", "::1", "any"),
        ROW(GATEWAYS "gatewayclasses", GATEWAY_CLASS, ROUTES "address", "nodes", "192.0.2.1"),
        ROW(GATEWAYS "namespaces/default/gateways", GATEWAY, ROUTES "address", "nodes", "own"),
        {GATEWAYS "namespaces/default/gateways", GATEWAY("a", "1"),
         GATEWAY(ROUTES "http-port", "1")},
        {NETWORKING "namespaces/default/ingresses", INGRESS("a", "1"),
         INGRESS(ROUTES "http-port", "1")},
        ROW(CLAIMS, CLAIM, OWN "awaits-restore", "true", "false"),
        ROW("/api/v1/nodes", PLAIN, "costs.keelson.dev/cpu", "3e-2", "$0.03"),
        ROW("/apis/storage.k8s.io/v1/storageclasses", STORAGE_CLASS, "costs.keelson.dev/storage",
            "0", "-1"),
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        for (int is_bad = 0; is_bad < 2; is_bad++) {
            const char *path = arena_printf(&f->arena, "%s?dryRun=All", rows[i][0]);
            const struct answer *created = ask(f, "POST", path, rows[i][1 + is_bad]);
            expect(created, 201);
            if ((strstr(created->warning, "keelson.dev/") != NULL) != is_bad)
                fail_msg("%s: %s", rows[i][1 + is_bad], created->warning);
        }
}

static struct answer *patch(struct fixture *f, const char *body)
{
    static const char *const groups[] = {"system:masters", NULL};
    const struct api_peer admin = {.local_user = "admin", .cert_groups = groups};
    return ask_with(f, &admin, "PATCH", CLAIMS "/x", "application/merge-patch+json", NULL, body);
}

static void a_value_from_a_stored_template_is_accepted_and_stays_updatable(void **state)
{
    struct fixture *f = *state;
    const struct answer *created = ask(
        f, "POST", CLAIMS,
        "{\"metadata\":{\"name\":\"x\",\"annotations\":{\"" OWN "copy-mode\":\"fast\"},"
        "\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"name\":\"p\",\"uid\":\"u\","
        "\"controller\":true}]}," CLAIM_SPEC "}");
    expect(created, 201);
    assert_non_null(strstr(created->warning, "copy-mode] has an invalid value"));
    expect(patch(f, PLAIN("other", "x")), 200);
    expect(patch(f, PLAIN(OWN "copy-mode", "faster")), 422);
    expect(ask(f, "DELETE", CLAIMS "/x", NULL), 200);
    expect(patch(f, "{\"metadata\":{\"finalizers\":null}}"), 200);
    expect(ask(f, "GET", CLAIMS "/x", NULL), 404);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(bad_values_are_refused),
        TEST(what_an_earlier_release_ran_is_accepted_with_a_warning),
        TEST(a_bad_value_with_which_the_object_works_gets_a_warning),
        TEST(a_value_from_a_stored_template_is_accepted_and_stays_updatable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
