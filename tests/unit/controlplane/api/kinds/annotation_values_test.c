/* Bad values of our annotations are refused, unless they were there before. */
#include "../cases.h"
#include "kube/object_restore/object.h"

#define CORE   "/api/v1/namespaces/default/"
#define CLAIMS CORE "persistentvolumeclaims"
#define SETS   "/apis/apps/v1/namespaces/default/statefulsets"
#define OWN    "machine.keelson.dev/"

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
        TEST(a_value_from_a_stored_template_is_accepted_and_stays_updatable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
