/* What schemas and Gateway API's built-in CRDs accept. JSON is written with ` for ". */
#include "../api_fixture.h"
#include "controlplane/api/crd/format.h"
#include "controlplane/api/crd/schema_check.h"
#include "kube/schema/gateway_api.h"

#define CRDS             "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"
#define GATEWAY          "gateway.networking.k8s.io"
#define TYPE(type, more) "{`type`:`" #type "`," more "}"
#define FIELDS(fields)   "`properties`:{" fields "}"
#define TEXT             "{`type`:`string`}"
#define A_AND_B          FIELDS("`a`:" TEXT ",`b`:" TEXT)
#define RULE(rule)       "`x-kubernetes-validations`:[{`rule`:" rule "}]"
#define PRESERVE         "`x-kubernetes-preserve-unknown-fields`:true"
#define ANYTHING         "{" PRESERVE "}"
#define EMBEDDED         TYPE(object, PRESERVE ",`x-kubernetes-embedded-resource`:true")
#define SET              TYPE(array, "`x-kubernetes-list-type`:`set`,`items`:" TEXT)
#define SSN              TYPE(string, "`format`:`ssn`")
#define LIST(items)      TYPE(array, "`items`:" items)
#define EACH(row, table) \
    for (typeof(&(table)[0]) row = (table); row < (table) + sizeof(table) / sizeof *(table); row++)
#define FORMAT(f, ...) arena_printf(&(f)->arena, __VA_ARGS__)

static struct answer *apply(struct fixture *f, const char *path, char *body)
{
    for (char *c = body; (c = strchr(c, '`'));)
        *c = '"';
    return ask_with(f, NULL, "PATCH", FORMAT(f, "%s?fieldManager=test", path),
                    "application/apply-patch+yaml", NULL, body);
}

static struct answer *define(struct fixture *f, const char *spec)
{
    return apply(
        f, CRDS "things.a.test",
        FORMAT(f,
               "{`apiVersion`:`apiextensions.k8s.io/v1`,`kind`:`CustomResourceDefinition`,"
               "`metadata`:{`name`:`things.a.test`},`spec`:{`group`:`a.test`,`scope`:`Cluster`,"
               "`names`:{`plural`:`things`,`kind`:`Thing`},`versions`:[{`name`:`v1`,`served`:true,"
               "`storage`:true,`schema`:{`openAPIV3Schema`:{`type`:`object`,`properties`:{`spec`:%"
               "s}}}}]}}",
               spec));
}

static struct answer *put_thing(struct fixture *f, const char *spec)
{
    return apply(
        f, "/apis/a.test/v1/things/x",
        FORMAT(f, "{`apiVersion`:`a.test/v1`,`kind`:`Thing`,`metadata`:{`name`:`x`},`spec`:%s}",
               spec));
}

/* fields: those that the errors name, each followed by a space. */
static void expect_errors(struct fixture *f, const struct answer *a, const char *fields,
                          const char *input)
{
    const char *named = "";
    for (const struct json *c = json_first(json_path(a->json, "details.causes")); c; c = c->next)
        if (!cstr_eq(json_path_cstr(c, "field"), "<nil>"))
            named = FORMAT(f, "%s%s ", named, json_path_cstr(c, "field"));
    if (!cstr_eq(named, fields) || (a->status < 300) != !fields[0])
        fail_msg("%s: expected errors in '%s', got %d %s", input, fields, a->status,
                 at(a, "message"));
}

/* stored: written before the schema applies, or NULL. */
static struct answer *try_value(struct fixture *f, const char *schema, const char *stored,
                                const char *value)
{
    ask(f, "DELETE", "/apis/a.test/v1/things/x", NULL);
    if (stored) {
        expect_errors(f, define(f, ANYTHING), "", "");
        expect(put_thing(f, stored), 201);
    }
    expect_errors(f, define(f, schema), "", schema);
    return put_thing(f, value);
}

static void values_are_validated_as_upstream_does(void **state)
{
    static const struct {
        const char *schema, *stored, *value, *errors;
    } cases[] = {
        /* clang-format off */
        {TYPE(string, "`default`:`a`," RULE("`oldSelf.orValue(self) == self`,`optionalOldSelf`:true")),
         "`a`", "`b`", "spec "},
        {TYPE(object, "`x-kubernetes-map-type`:`atomic`," FIELDS("`a`:" TYPE(string, RULE("`self == oldSelf`")))),
         "{`a`:`a`}", "{`a`:`b`}", "spec.a "},
        {TYPE(object, PRESERVE "," RULE("`self == oldSelf`")), "{`a`:[1]}", "{`a`:[2]}", "spec "},
        {TYPE(object, PRESERVE "," RULE("`self == oldSelf`")), "{`a`:[1]}", "{`a`:[1]}", ""},
        {TYPE(object, PRESERVE "," RULE("`oldSelf.orValue(self) == self`,`optionalOldSelf`:true")), "{`a`:1}", "{`a`:1}", ""},
        {TYPE(object, PRESERVE "," RULE("`self == oldSelf`")), "{`a`:1}", "{`b`:1}", "spec "},
        {"{`type`:`object`}", NULL, "{`labels`:{`a`:`b`}}", ""},
        {TYPE(object, PRESERVE "," FIELDS("`a`:" TYPE(object, A_AND_B))), NULL, "{`a`:{`c`:1}}", ""},
        {TYPE(array, PRESERVE ",`items`:" TYPE(object, "`required`:[`c`]")), NULL, "[{`c`:1}]", ""},
        {TYPE(object, A_AND_B ",`oneOf`:[{" FIELDS("`a`:{`enum`:[`a`]}") "},{" FIELDS("`a`:{`enum`:[`b`]}") "}]"),
         "{`a`:`a`}", "{`a`:`a`,`b`:`b`}", ""},
        {TYPE(object, A_AND_B ",`anyOf`:[{`required`:[`b`]},{" FIELDS("`a`:{`enum`:[`b`]}") "}]"),
         NULL, "{`a`:`a`}", "spec.a "},
        {TYPE(number, "`multipleOf`:0.1"), NULL, "0.3", ""},
        {TYPE(number, "`multipleOf`:0.1"), NULL, "0.25", "spec "},
        {TYPE(number, "`format`:`float`"), NULL, "1e39", "spec "},
        {TYPE(string, "`minLength`:1,`pattern`:`a`"), NULL, "``", "spec "},
        {TYPE(string, "`format`:`duration`," RULE("`self == duration('49h')`")), NULL, "`2d 1 hour`", ""},
        {TYPE(object, A_AND_B "," RULE("`false`,`fieldPath`:`['a']`")), NULL, "{}", "spec.a "},
        {EMBEDDED, NULL, "{`apiVersion`:`a/b/c`,`kind`:`A b`,`metadata`:{`name`:`a/b`}}",
         "spec.apiVersion spec.kind spec.metadata.name "},
        {EMBEDDED, "{`apiVersion`:`v1`,`kind`:`A b`}", "{`apiVersion`:`v2`,`kind`:`A b`}", ""},
        {LIST(SSN), "[`y`,`x`,`x`]", "[`000-12-3456`,`x`,`y`,`x`]", ""},
        {LIST(SSN), "[`x`]", "[`w`,`x`,`x`,`y`]", "spec[0] spec[2] spec[3] "},
        {LIST(TYPE(number, "`format`:`float`")), "[1e39]", "[1,1e39]", ""},
        {LIST(TYPE(string, "`minLength`:2")), "[`x`]", "[`x`,`xx`]", "spec[0] "},
        {LIST(TYPE(object, "`required`:[`a`]," FIELDS("`a`:" TEXT ",`b`:" SSN))
              ",`x-kubernetes-list-type`:`map`,`x-kubernetes-list-map-keys`:[`a`]"),
         "[{`a`:`1`,`b`:`x`}]", "[{`a`:`1`,`b`:`x`},{`a`:`2`,`b`:`x`}]", "spec[1].b "},
        /* clang-format on */
    };
    EACH (c, cases)
        expect_errors(*state, try_value(*state, c->schema, c->stored, c->value), c->errors,
                      c->schema);
}

static struct answer *merge(struct fixture *f, const char *path, const char *patch)
{
    return ask_with(f, NULL, "PATCH", path, "application/merge-patch+json", NULL, patch);
}

static void unchanged_lists_may_stay_invalid(void **state)
{
    const char *schema =
        TYPE(object,
             FIELDS("`a`:" TYPE(array, "`items`:" TYPE(integer, RULE("`self < 0`"))) ",`b`:" TEXT));
    struct answer *a = try_value(*state, schema, "{`a`:[1]}", "{`a`:[1],`b`:`b`}");
    expect(a, 200);
    assert_non_null(strstr(a->warning, "spec.a[0]: Invalid value: 1: failed rule"));
    expect(put_thing(*state, "{`a`:[1,-1]}"), 422);

    try_value(*state, SET, "[`a`,`a`]", "[`a`,`a`]");
    const char *path = "/apis/a.test/v1/things/x";
    expect(merge(*state, path, "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}"), 200);
    expect(merge(*state, path, "{\"spec\":[]}"), 200);
    expect_errors(*state, merge(*state, path, "{\"spec\":[\"a\",\"a\",\"a\"]}"), "spec[1] ", SET);
}

static void each_format_is_checked(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *format, *valid, *invalid;
    } cases[] = {
        {"bsonobjectid", "507f1f77bcf86cd799439011", "507f"},
        {"byte", "", "a"},
        {"cidr", "010.0.0.0/8", "10.0.0.0/33"},
        {"creditcard", "4111-1111-1111-1111", "4111111111111112"},
        {"creditcard", "4222222222222", "0000000000000"},
        {"creditcard", "30569309025904", "04222222222222"},
        {"creditcard", "378282246310005", "030569309025904"},
        {"isbn", "0000000000000", "00000000000"},
        {"date-time", "2020-01-01t00:00:00,5z", "2020-01-01T24:00:00Z"},
        {"duration", "3 days", "3 years"},
        {"email", "A B <a@a.test>", "a..b@a.test"},
        {"hostname", "A.\u00e9.Test", "a_b"},
        {"hostname", "my-host", "-a"},
        {"ipv4", "192.0.2.001", "::1"},
        {"isbn", "0-8044-2957-X", "0-8044-2957-1"},
        {"isbn13", "978-0321751041", "978-0321751042"},
        {"mac", "02-00-5e-10-00-00-00-01", "02-00-5e-10-00:01"},
        {"rgbcolor", "rgb(0, 1,255)", "rgb(0,1,256)"},
        {"ssn", "000-12-3456", "000123456"},
        {"uri", "a://b/%20", "a://b/%2"},
        {"uri", "a://[::1]/", "a://[:1]/"},
        {"uri", "a://%20@b", "a://%@b"},
        {"uuid4", "123e4567e89b-42d3-A456-426614174000", "123e4567-e89b-12d3-a456-426614174000"},
    };
    EACH (c, cases) {
        const char *schema =
            FORMAT(f, TYPE(array, "`items`:" TYPE(string, "`format`:`%s`")), c->format);
        expect_errors(f, try_value(f, schema, NULL, FORMAT(f, "[`%s`,`%s`]", c->valid, c->invalid)),
                      "spec[1] ", schema);
    }
}

static void formats_compile_once_and_match_in_bounded_steps(void **state)
{
    struct fixture *f = *state;
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = 1 << 20};
    const struct crd_format *cache = NULL;
    const struct crd_format *email = crd_format_compile(&f->arena, &cache, STR("email"));
    assert_ptr_not_equal(crd_format_compile(&f->arena, &cache, STR("uuid")), email);
    assert_ptr_equal(crd_format_compile(&f->arena, &cache, STR("email")), email);
    assert_true(crd_format_fits(&scratch, email, str_of(FORMAT(f, "%4000s", "a@a.test"))));
    assert_false(crd_format_fits(&scratch, email, str_of(FORMAT(f, "%100000s", "a@a.test"))));
    assert_false(scratch.failed);
    assert_int_equal(scratch.used_bytes, 0);
}

static void doubtful_schemas_get_a_warning_once(void **state)
{
    assert_non_null(strstr(define(*state, TYPE(string, "`pattern`:`(a{50}){50}`"))->warning,
                           "invalid repeat count"));
    assert_non_null(
        strstr(define(*state, TYPE(string, "`format`:`ip`"))->warning, "unrecognized format"));
    assert_string_equal(define(*state, TYPE(string, "`format`:`ip`,`minLength`:1"))->warning, "");
}

static struct answer *put_gateway_kind(struct fixture *f, const char *kind, const char *plural,
                                       const char *spec)
{
    return apply(
        f, FORMAT(f, "/apis/" GATEWAY "/v1/namespaces/default/%s/x", plural),
        FORMAT(f, "{`apiVersion`:`" GATEWAY "/v1`,`kind`:`%s`,`metadata`:{`name`:`x`},`spec`:{%s}}",
               kind, spec));
}

#define HTTP            "HTTPRoute", "httproutes"
#define HTTP_RULE(rule) HTTP, "`rules`:[{" rule "}]"
#define LISTENER(more) \
    "Gateway", "gateways", "`gatewayClassName`:`a`,`listeners`:[{`name`:`a`,`port`:1," more "}]"
#define REDIRECT(path) "{`type`:`RequestRedirect`,`requestRedirect`:{" path "}}"
#define NEW_PREFIX \
    "`filters`:[" REDIRECT("`path`:{`type`:`ReplacePrefixMatch`,`replacePrefixMatch`:`/`}") "]"
#define BACKENDS "`backendRefs`:[{`name`:`a`,`port`:1}]"

static void mistyped_gateway_objects_are_refused(void **state)
{
    static const struct {
        const char *kind, *plural, *spec, *errors;
    } cases[] = {
        {HTTP_RULE(BACKENDS), ""},
        {HTTP_RULE(NEW_PREFIX), ""},
        {HTTP_RULE(NEW_PREFIX "," BACKENDS), "spec.rules[0] "},
        {HTTP_RULE(NEW_PREFIX ",`matches`:[{`path`:{`type`:`Exact`}}]"), "spec.rules[0] "},
        {HTTP_RULE("`backendRefs`:[{`name`:`a`}]"), "spec.rules[0].backendRefs[0] "},
        {HTTP_RULE("`matches`:[{`path`:{`value`:`a`}}]"), "spec.rules[0].matches[0].path "},
        {HTTP_RULE("`matches`:[{`path`:{`value`:`/a/..`}}]"), "spec.rules[0].matches[0].path "},
        {HTTP_RULE("`matches`:[{`path`:{`value`:`/a b`}}]"), "spec.rules[0].matches[0].path "},
        {HTTP_RULE("`filters`:[{`type`:`CORS`}]"), "spec.rules[0].filters[0] "},
        {HTTP_RULE("`filters`:[" REDIRECT("") "," REDIRECT("") "]"), "spec.rules[0].filters "},
        {HTTP_RULE("`timeouts`:{`request`:`1s`,`backendRequest`:`2s`}"), "spec.rules[0].timeouts "},
        {HTTP, "`parentRefs`:[{`name`:`a`,`sectionName`:`b`},{`name`:`a`,`sectionName`:`bc`}]", ""},
        {HTTP, "`parentRefs`:[{`name`:`a`,`sectionName`:`b`},{`name`:`a`}]", "spec.parentRefs "},
        {HTTP, "`parentRefs`:[{`name`:`a`,`namespace`:`b`},{`name`:`a`}]", ""},
        {LISTENER("`protocol`:`HTTP`},{`name`:`ab`,`port`:11,`protocol`:`HTTP`"), ""},
        {LISTENER("`protocol`:`HTTP`},{`name`:`b`,`port`:1,`protocol`:`HTTP`"), "spec.listeners "},
        {LISTENER("`protocol`:`HTTPS`,`tls`:{}"), "spec.listeners[0].tls "},
        {LISTENER("`protocol`:`TCP`") ",`addresses`:[{`value`:`a`}]", "spec.addresses[0].value "},
        {"GRPCRoute", "grpcroutes", "`rules`:[{`matches`:[{`method`:{`method`:`a/b`}}]}]",
         "spec.rules[0].matches[0].method "},
        {"TLSRoute", "tlsroutes", "`hostnames`:[`192.0.2.1`],`rules`:[{" BACKENDS "}]",
         "spec.hostnames "},
    };
    EACH (c, cases)
        expect_errors(*state, put_gateway_kind(*state, c->kind, c->plural, c->spec), c->errors,
                      c->spec);
}

/* A rule that does not compile would be skipped. */
static void built_in_rules_compile(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < GATEWAY_API_KINDS; i++) {
        struct field_errors errors = {.arena = &f->arena};
        const struct json *crd = gateway_api_definition(&f->arena, i, true);
        schema_check_all(
            &errors, NULL, NULL,
            json_path(json_first(json_path(crd, "spec.versions")), "schema.openAPIV3Schema"));
        for (const struct field_error *e = errors.first; e; e = e->next)
            if (!strstr(e->message, "estimated rule cost"))
                fail_msg("%s: %s: %s", gateway_api_name(i), e->field, e->message);
    }
}

static void a_route_that_an_earlier_release_stored_stays_updatable(void **state)
{
    struct fixture *f = *state;
    const char *path = "/apis/" GATEWAY "/v1/namespaces/default/httproutes/x";
    const char *stored = "{\"metadata\":{\"name\":\"x\",\"namespace\":\"default\",\"uid\":\"u\"},"
                         "\"spec\":{\"parentRefs\":[{\"name\":\"a\",\"sectionName\":\"Web\"}],"
                         "\"rules\":[{\"name\":\"A\",\"backendRefs\":[{\"name\":\"a\"}]}]}}";
    assert_int_equal(node_put(&f->node, "/" GATEWAY "/httproutes/default/x", stored), 0);
    expect(merge(f, path, "{\"metadata\":{\"labels\":{\"a\":\"b\"}}}"), 200);
    struct answer *a = merge(
        f, path, "{\"spec\":{\"rules\":[{\"name\":\"A\",\"backendRefs\":[{\"name\":\"a\"}]},{}]}}");
    expect(a, 200);
    assert_non_null(strstr(a->warning, "must have a port"));
    expect(merge(f, FORMAT(f, "%s/status", path),
                 "{\"status\":{\"parents\":[{\"controllerName\":\"a/b\","
                 "\"parentRef\":{\"name\":\"a\",\"sectionName\":\"Web\"}}]}}"),
           200);
    const char *rule = "{\"name\":\"A\",\"backendRefs\":[{\"name\":\"a\"}]}";
    expect(merge(f, path, FORMAT(f, "{\"spec\":{\"rules\":[{},%s]}}", rule)), 200);
    expect(merge(f, path, FORMAT(f, "{\"spec\":{\"rules\":[%s]}}", rule)), 200);
    expect_errors(f, merge(f, path, FORMAT(f, "{\"spec\":{\"rules\":[%s,%s]}}", rule, rule)),
                  "spec.rules[1].name spec.rules[1].backendRefs[0] ", "a copied error");
    expect_errors(f, merge(f, path, "{\"spec\":{\"rules\":[{\"name\":\"B\"}]}}"),
                  "spec.rules[0].name ", "a new error");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup_boot, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(values_are_validated_as_upstream_does),
        TEST(unchanged_lists_may_stay_invalid),
        TEST(each_format_is_checked),
        TEST(formats_compile_once_and_match_in_bounded_steps),
        TEST(doubtful_schemas_get_a_warning_once),
        TEST(mistyped_gateway_objects_are_refused),
        TEST(built_in_rules_compile),
        TEST(a_route_that_an_earlier_release_stored_stays_updatable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
