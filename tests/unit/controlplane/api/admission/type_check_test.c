/* status.typeChecking of ValidatingAdmissionPolicies. JSON is written with ` for ". */
#include "../api_fixture.h"

#include "controlplane/api/admission/policy/type_check.h"

#define POLICIES     "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
#define TEXT(f, ...) quoted(arena_printf(&(f)->arena, __VA_ARGS__))

enum { POLLS_MAX = 100 };

static const char *quoted(char *text)
{
    for (char *c = text; (c = strchr(c, '`'));)
        *c = '"';
    return text;
}

static void apply_policy(struct fixture *f, const char *group, const char *resources,
                         const char *members)
{
    const struct answer *a = ask_with(
        f, NULL, "PATCH", POLICIES "/p?fieldManager=test", "application/apply-patch+yaml", NULL,
        TEXT(f,
             "{`apiVersion`:`admissionregistration.k8s.io/"
             "v1`,`kind`:`ValidatingAdmissionPolicy`,`metadata`:{`name`:`p`},`spec`:{`"
             "matchConstraints`:{`resourceRules`:[{`apiGroups`:[`%s`],`apiVersions`:[`v1`],`"
             "operations`:[`CREATE`],`resources`:[%s]}]},%s}}",
             group, resources, members));
    expect(a, int_at(a, "metadata.generation") == 1 ? 201 : 200);
}

/* Waits for the current generation's, and returns the first. */
static const struct json *warnings(struct fixture *f, uint32_t count)
{
    const struct answer *a;
    int polls = 0;
    do {
        assert_true(polls++ < POLLS_MAX);
        fixture_turn(f, 5);
        a = ask(f, "GET", POLICIES "/p", NULL);
    } while (int_at(a, "status.observedGeneration") != int_at(a, "metadata.generation"));
    const struct json *result = json_path(a->json, "status.typeChecking");
    assert_true(json_is(result, JSON_OBJECT));
    assert_int_equal(json_count(json_get(result, "expressionWarnings")), count);
    return json_first(json_get(result, "expressionWarnings"));
}

static void expect_warning(const struct json *w, const char *field, const char *part)
{
    assert_string_equal(json_path_cstr(w, "fieldRef"), field);
    if (!strstr(json_path_cstr(w, "warning"), part))
        fail_msg("no \"%s\" in %s", part, json_path_cstr(w, "warning"));
}

static void built_in_kinds_are_checked_for_each_generation(void **state)
{
    struct fixture *f = *state;
    apply_policy(f, "apps", "`deployments`,`daemonsets`",
                 "`validations`:[{`expression`:`object.spec.replicas > "
                 "'1'`,`messageExpression`:`'n' + oldObject.spec.replicas`}]");
    const struct json *w = warnings(f, 2);
    expect_warning(w, "spec.validations[0].expression",
                   "apps/v1, Kind=DaemonSet: ERROR: <input>:1:12: undefined field 'replicas'");
    expect_warning(w, "spec.validations[0].expression",
                   "^\n\napps/v1, Kind=Deployment: ERROR: <input>:1:22: found no matching overload "
                   "for '_>_' applied to '(int, string)'");
    expect_warning(w->next, "spec.validations[0].messageExpression",
                   "found no matching overload for '_+_' applied to '(string, int)'");
    apply_policy(
        f, "apps", "`deployments`,`deployments/scale`",
        "`validations`:[{`expression`:`oldObject == null || object.kind != '' && "
        "object.spec.template.spec.containers.all(c, has(c.image) && "
        "quantity(c.resources.limits.cpu).isInteger()) && object.metadata.namespace != ''`}]");
    warnings(f, 0);
    apply_policy(f, "*", "`*`", "`validations`:[{`expression`:`object.x > 1`}]");
    warnings(f, 0);
    const int64_t revision = store_revision(f->node.store);
    fixture_turn(f, 20);
    assert_true(
        store_get(f->node.store, STR("/admissionregistration.k8s.io/validatingadmissionpolicies/p"))
            ->mod_revision <= revision);
}

static void custom_resources_parameters_and_variables_have_types(void **state)
{
    struct fixture *f = *state;
    expect(ask(f, "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
               TEXT(f, "{`metadata`:{`name`:`tabs.a.example`},`spec`:{`group`:`a.example`,`scope`:`"
                       "Namespaced`,`names`:{`plural`:`tabs`,`kind`:`Tab`},`versions`:[{`name`:`v1`"
                       ",`served`:true,`storage`:true,`schema`:{`openAPIV3Schema`:{`type`:`object`,"
                       "`properties`:{`n`:{`type`:`integer`}}}}}]}}")),
           201);
    apply_policy(f, "a.example", "`tabs`",
                 "`paramKind`:{`apiVersion`:`v1`,`kind`:`ConfigMap`},`variables`:[{`name`:`n`,`"
                 "expression`:`object.n`}],"
                 "`validations`:[{`expression`:`params == null || object.metadata.labels.a == "
                 "params.data.a`},"
                 "{`expression`:`object.m > 1`},{`expression`:`variables.n > params.data.a`}]");
    const struct json *w = warnings(f, 2);
    expect_warning(w, "spec.validations[1].expression", "undefined field 'm'");
    expect_warning(w->next, "spec.validations[2].expression", "'(int, string)'");
}

static void leading(void *ctx)
{
    (void)ctx;
}

static void a_new_leader_checks_stored_policies_within_the_limit(void **state)
{
    struct fixture *f = *state;
    api_bootstrap_stop(f->api);
    /* Each error repeats the line and underlines it. */
    apply_policy(f, "", "`pods`",
                 TEXT(f, "`validations`:[{`expression`:`%*s`},{`expression`:`object.a > 1`}]",
                      TYPE_CHECK_WARNING_BYTES / 5, "object.a + object.b > object.c"));
    assert_int_equal(api_bootstrap(f->api, leading, NULL), 0);
    expect_warning(warnings(f, 1), "spec.validations[0].expression", "too many type errors");
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        WITH(built_in_kinds_are_checked_for_each_generation),
        WITH(custom_resources_parameters_and_variables_have_types),
        WITH(a_new_leader_checks_stored_policies_within_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
