/* Policies and webhooks, as far as they go without a network. */
#include "../api_fixture.h"
#include "controlplane/api/endpoint.h"

#include <stdio.h>

#define GROUP "/apis/admissionregistration.k8s.io/v1/"
#define MAPS  "/api/v1/namespaces/default/configmaps"

static const char policy[] =
    "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"matchConstraints\":{\"resourceRules\":[{\"apiGroups\":[\"\"],"
    "\"apiVersions\":[\"v1\"],\"operations\":[\"*\"],\"resources\":[\"configmaps\"]}]},"
    "\"variables\":[{\"name\":\"o\",\"expression\":\"object == null ? oldObject : object\"}],"
    "\"validations\":[{\"expression\":\"variables.o.metadata.name != 'kept'\",\"message\":\"it is kept\"}]}}";

static void bind_policy(struct fixture *f)
{
    expect(ask(f, "POST", GROUP "validatingadmissionpolicies", policy), 201);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"kept\"}}"), 201);
    expect(ask(f, "POST", GROUP "validatingadmissionpolicybindings",
               "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"policyName\":\"p\",\"validationActions\":[\"Deny\"]}}"),
           201);
}

static void a_bound_policy_refuses_every_way_to_change_it(void **state)
{
    static const char why[] = "configmaps \"kept\" is forbidden: ValidatingAdmissionPolicy 'p' with "
                              "binding 'b' denied request: it is kept";
    struct fixture *f = *state;
    bind_policy(f);
    expect_message(ask(f, "DELETE", MAPS "/kept", NULL), 422, why);
    expect_message(ask(f, "DELETE", MAPS, NULL), 422, why);
    expect_message(ask_with(f, NULL, "PATCH", MAPS "/kept", "application/merge-patch+json", NULL,
                            "{\"data\":{\"a\":\"b\"}}"),
                   422, why);
    expect_message(ask(f, "PUT", MAPS "/kept", "{\"metadata\":{\"name\":\"kept\"}}"), 422, why);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"other\"}}"), 201);
    expect_message(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"kept\",\"resourceVersion\":\"1\"}}"), 422, why);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"other\",\"resourceVersion\":\"1\"}}"), 400);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"other\"}}"), 409);
    expect(ask(f, "DELETE", MAPS "/other", NULL), 200);
    expect(ask(f, "DELETE", GROUP "validatingadmissionpolicybindings/b", NULL), 200);
    expect(ask(f, "DELETE", MAPS "/kept", NULL), 200);
}

static void a_collection_stops_at_what_is_refused(void **state)
{
    struct fixture *f = *state;
    bind_policy(f);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"a\"}}"), 201);
    expect(ask(f, "DELETE", MAPS, NULL), 422);
    expect(ask(f, "GET", MAPS "/a", NULL), 404);
    expect(ask(f, "GET", MAPS "/kept", NULL), 200);
}

static struct answer *add_webhook(struct fixture *f, const char *more)
{
    char text[900];
    snprintf(text, sizeof text,
             "{\"metadata\":{\"name\":\"h\"},\"webhooks\":[{\"name\":\"x.example.com\",\"sideEffects\":\"None\","
             "\"admissionReviewVersions\":[\"v1\"],\"clientConfig\":{\"url\":\"https://127.0.0.1:1/\"},\"rules\":"
             "[{\"apiGroups\":[\"*\"],\"apiVersions\":[\"*\"],\"operations\":[\"*\"],\"resources\":[\"*/*\"]}]%s}]}",
             more);
    return ask(f, "POST", GROUP "mutatingwebhookconfigurations", text);
}

static void an_unreachable_webhook_fails_or_is_ignored(void **state)
{
    struct fixture *f = *state;
    struct answer *a = add_webhook(f, "");
    expect(a, 201);
    assert_string_equal(json_path_cstr(json_at(json_get(a->json, "webhooks"), 0), "matchPolicy"),
                        "Equivalent");
    a = ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"a\"}}");
    expect(a, 500);
    assert_true(str_starts(str_of(at(a, "message")),
                           STR("Internal error occurred: failed calling webhook \"x.example.com\": ")));
    /* Its own configuration is not its business. */
    expect(ask(f, "DELETE", GROUP "mutatingwebhookconfigurations/h", NULL), 200);
    expect(add_webhook(f, ",\"failurePolicy\":\"Ignore\""), 201);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"a\"}}"), 201);
}

static void configurations_are_checked(void **state)
{
    struct fixture *f = *state;
    expect(add_webhook(f, ",\"timeoutSeconds\":31"), 422);
    expect(add_webhook(f, ",\"sideEffects\":\"Some\""), 422);
    expect(add_webhook(f, ",\"failurePolicy\":\"Maybe\""), 422);
    expect(add_webhook(f, ",\"matchConditions\":[{\"name\":\"a\",\"expression\":\"1\"}]"), 422);
    expect(ask(f, "POST", GROUP "validatingadmissionpolicies", "{\"metadata\":{\"name\":\"p\"},\"spec\":{}}"), 422);
}

/* Three authorizer calls exceed the limit of one expression. */
#define CHECK_PER_KEY "\"expression\":\"object.data.all(k, authorizer.path('/a').check('get').allowed())\""

static void expect_cost_limit(struct fixture *f)
{
    const struct answer *a = ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"a\"},\"data\":{\"a\":\"\",\"b\":\"\",\"c\":\"\"}}");
    assert_non_null(strstr(at(a, "message"), "cost limit exceeded"));
    a = ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"a\"},\"data\":{\"a\":\"\",\"b\":\"\"}}");
    assert_null(strstr(at(a, "message"), "cost limit exceeded"));
}

static void library_calls_count_toward_the_cost_of_a_policy(void **state)
{
    bind_policy(*state);
    expect(ask(*state, "PATCH", GROUP "validatingadmissionpolicies/p", "{\"spec\":{\"validations\":[{" CHECK_PER_KEY "}]}}"), 200);
    expect_cost_limit(*state);
}

static void library_calls_count_toward_the_cost_of_a_match_condition(void **state)
{
    expect(add_webhook(*state, ",\"matchConditions\":[{\"name\":\"a\"," CHECK_PER_KEY "}]"), 201);
    expect_cost_limit(*state);
}

static void reviews_are_not_sent_to_webhooks(void **state)
{
    struct fixture *f = *state;
    expect(add_webhook(f, ""), 201);
    expect(ask(f, "POST", MAPS, "{\"metadata\":{\"name\":\"a\"}}"), 500);
    expect(ask(f, "POST", "/apis/authentication.k8s.io/v1/tokenreviews", "{\"spec\":{\"token\":\"t\"}}"), 201);
    expect(ask(f, "POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", "{\"spec\":{\"namespace\":\"default\"}}"), 201);
}

static void each_call_chooses_among_the_endpoints_of_its_service(void **state)
{
    struct fixture *f = *state;
    unsigned first = 0;
    expect(ask(f, "POST", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
               "{\"metadata\":{\"name\":\"s\",\"labels\":{\"kubernetes.io/service-name\":\"s\"}},\"addressType\":\"IPv4\","
               "\"ports\":[{\"port\":443}],\"endpoints\":[{\"addresses\":[\"192.0.2.1\"]},{\"addresses\":[\"192.0.2.2\"]}]}"),
           201);
    const struct json *service = ask(f, "POST", "/api/v1/namespaces/default/services",
                                     "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"ports\":[{\"port\":443}]}}")->json;
    for (int i = 0; i < 64; i++) {
        struct endpoint chosen;
        assert_int_equal(endpoint_choose(f->api, &f->arena, service, endpoint_service_port(service, 443), &chosen), 0);
        first += str_is(chosen.ip, "192.0.2.1");
    }
    assert_in_range(first, 1, 63);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(library_calls_count_toward_the_cost_of_a_policy),
        T(library_calls_count_toward_the_cost_of_a_match_condition),
        T(reviews_are_not_sent_to_webhooks),
        T(each_call_chooses_among_the_endpoints_of_its_service),
        T(a_bound_policy_refuses_every_way_to_change_it),
        T(a_collection_stops_at_what_is_refused),
        T(an_unreachable_webhook_fails_or_is_ignored),
        T(configurations_are_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
