/* ID tokens of a configured issuer. */
#include "../api_fixture.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "controlplane/api/auth/oidc/claim_mapping.h"
#include "controlplane/api/auth/oidc/oidc.h"
#include "lib/codec/yaml/yaml.h"

#define GOOD "\"iss\":\"https://id.example\",\"aud\":\"kube\",\"exp\":4000000000,\"sub\":\"7\","

static struct oidc *with_keys(struct fixture *f, const char *claim, const char *prefix)
{
    struct arena *a = &f->arena;
    struct json *keys = json_new(a, JSON_OBJECT);
    struct oidc *o;
    json_set_cstr(a, keys, "issuer_url", "https://id.example");
    json_set_cstr(a, keys, "client_id", "kube");
    json_set_cstr(a, keys, "groups_claim", "groups");
    if (claim)
        json_set_cstr(a, keys, "username_claim", claim);
    if (prefix)
        json_set_cstr(a, keys, "username_prefix", prefix);
    assert_int_equal(oidc_new(oidc_entry_of_keys(a, keys), &o, NULL), 0);
    return o;
}

static void make_jwks(struct fixture *f, const char *kid, char *to, size_t size)
{
    struct buf der;
    char x[48], y[48];
    buf_init(&der, 1000);
    assert_int_equal(crypto_key_public_der(f->key, &der), 0);
    const char *point = buf_str(&der).p + buf_len(&der) - 64;
    x[base64url_encode(x, point, 32)] = 0;
    y[base64url_encode(y, point + 32, 32)] = 0;
    snprintf(to, size,
             "{\"keys\":[{\"kty\":\"oct\",\"k\":\"AAAA\"},{\"kty\":\"EC\",\"crv\":\"P-256\",\"kid\":"
             "\"%s\",\"use\":\"sig\",\"x\":\"%s\",\"y\":\"%s\"}]}",
             kid, x, y);
    buf_done(&der);
}

static int verify(struct fixture *f, struct oidc *o, const char *head, const char *claims,
                  struct user *u)
{
    struct oidc_check check = {.token = str_of(forge(f, head, claims)), .now_s = 1800000000};
    return oidc_verify(o, &f->arena, &check, u, NULL);
}

static void the_right_token_makes_a_user_with_prefixed_groups(void **state)
{
    struct fixture *f = *state;
    static const char head[] = "{\"alg\":\"ES256\",\"kid\":\"k\"}";
    struct oidc *o;
    struct user u;
    char jwks[600];
    o = with_keys(f, "email", NULL);
    /* Nobody before the keys are known. */
    assert_int_equal(verify(f, o, head, "{" GOOD "\"email\":\"a@b.c\"}", &u), -E_UNAUTHORIZED);
    make_jwks(f, "k", jwks, sizeof jwks);
    assert_int_equal(oidc_set_keys(o, str_of(jwks), NULL), 0);
    assert_int_equal(verify(f, o, head,
                            "{" GOOD "\"email\":\"a@b.c\",\"email_verified\":true,\"groups\":["
                            "\"system:masters\",\"dev\"]}",
                            &u),
                     0);
    assert_string_equal(u.name, "a@b.c");
    assert_int_equal(u.group_count, 3);
    assert_string_equal(u.groups[0], "oidc:system:masters");
    assert_string_equal(u.groups[1], "oidc:dev");
    assert_string_equal(u.groups[2], "system:authenticated");
    oidc_free(o);
}

static void anything_else_is_refused(void **state)
{
    struct fixture *f = *state;
    static const char es[] = "{\"alg\":\"ES256\",\"kid\":\"k\"}";
    static const struct {
        const char *head, *claims;
    } cases[] = {
        {"{\"alg\":\"ES256\",\"kid\":\"other\"}", "{" GOOD "\"email\":\"a@b.c\"}"},
        {"{\"alg\":\"none\",\"kid\":\"k\"}", "{" GOOD "\"email\":\"a@b.c\"}"},
        {"{\"alg\":\"HS256\",\"kid\":\"k\"}", "{" GOOD "\"email\":\"a@b.c\"}"},
        {"{\"alg\":\"RS256\",\"kid\":\"k\"}", "{" GOOD "\"email\":\"a@b.c\"}"},
        {"{\"alg\":\"ES384\",\"kid\":\"k\"}", "{" GOOD "\"email\":\"a@b.c\"}"},
        {"{\"alg\":\"ES256\",\"kid\":\"k\",\"crit\":[\"x\"]}", "{" GOOD "\"email\":\"a@b.c\"}"},
        {es, "{" GOOD "\"email\":\"a@b.c\",\"email_verified\":false}"},
        {es, "{" GOOD "\"name\":\"a\"}"},
        {es, "{" GOOD "\"email\":\"a@b.c\",\"groups\":[7]}"},
        {es, "{\"iss\":\"https://id.example/\",\"aud\":\"kube\",\"exp\":4000000000,\"email\":\"a\"}"},
        {es, "{\"iss\":\"https://id.example\",\"aud\":\"other\",\"exp\":4000000000,\"email\":\"a\"}"},
        {es, "{\"iss\":\"https://id.example\",\"aud\":\"kube\",\"exp\":1000,\"email\":\"a\"}"},
        {es, "{\"iss\":\"https://id.example\",\"aud\":\"kube\",\"email\":\"a\"}"},
        {es, "{\"iss\":\"https://id.example\",\"aud\":\"kube\",\"exp\":4000000000,\"nbf\":3900000000,"
             "\"email\":\"a\"}"},
    };
    struct oidc *o;
    struct user u;
    char jwks[600];
    o = with_keys(f, "email", NULL);
    make_jwks(f, "k", jwks, sizeof jwks);
    assert_int_equal(oidc_set_keys(o, str_of(jwks), NULL), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (verify(f, o, cases[i].head, cases[i].claims, &u) != -E_UNAUTHORIZED)
            fail_msg("case %zu", i);
    /* No set of keys takes the place of a good one unless it is one. */
    assert_true(oidc_set_keys(o, STR("{\"keys\":7}"), NULL) < 0);
    assert_true(oidc_set_keys(o, STR("nonsense"), NULL) < 0);
    assert_int_equal(verify(f, o, es, "{" GOOD "\"email\":\"a\"}", &u), 0);
    assert_int_equal(oidc_set_keys(o, STR("{\"keys\":[]}"), NULL), 0);
    assert_int_equal(verify(f, o, es, "{" GOOD "\"email\":\"a\"}", &u), -E_UNAUTHORIZED);
    oidc_free(o);
}

static void names_are_set_apart_by_their_issuer(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *claim, *prefix, *name;
    } cases[] = {{NULL, NULL, "https://id.example#7"}, {NULL, "-", "7"}, {NULL, "x:", "x:7"},
                 {"email", NULL, "a@b.c"}};
    char jwks[600];
    make_jwks(f, "k", jwks, sizeof jwks);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct oidc *o = with_keys(f, cases[i].claim, cases[i].prefix);
        struct user u;
        assert_int_equal(oidc_set_keys(o, str_of(jwks), NULL), 0);
        assert_int_equal(
            verify(f, o, "{\"alg\":\"ES256\"}", "{" GOOD "\"email\":\"a@b.c\"}", &u), 0);
        assert_string_equal(u.name, cases[i].name);
        oidc_free(o);
    }
}

static void only_a_token_that_is_otherwise_valid_needs_new_keys(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *head, *dates;
        int rc;
        bool needs_keys;
    } cases[] = {
        {"\"kid\":\"k\",\"alg\":\"ES256\"", "\"exp\":2000.5,\"nbf\":1.0e3", 0, false},
        {"\"kid\":\"k\",\"alg\":\"ES256\"", "\"exp\":\"2000\",\"nbf\":null", 0, false},
        {"\"kid\":\"k\",\"alg\":\"ES256\"", "\"exp\":2000,\"nbf\":\"soon\"", -E_UNAUTHORIZED, false},
        {"\"kid\":\"new\",\"alg\":\"ES256\"", "\"exp\":2000", -E_UNAUTHORIZED, true},
        {"\"kid\":\"k\",\"alg\":\"RS256\"", "\"exp\":2000", -E_UNAUTHORIZED, true},
        {"\"kid\":\"new\",\"alg\":\"ES256\"", "\"exp\":999.9", -E_UNAUTHORIZED, false},
        {"\"kid\":\"new\",\"alg\":\"HS256\"", "\"exp\":2000", -E_UNAUTHORIZED, false},
    };
    struct oidc *o;
    struct user u;
    char jwks[600], head[100], claims[200];
    o = with_keys(f, "email", NULL);
    make_jwks(f, "k", jwks, sizeof jwks);
    assert_int_equal(oidc_set_keys(o, str_of(jwks), NULL), 0);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        snprintf(head, sizeof head, "{%s}", cases[i].head);
        snprintf(claims, sizeof claims,
                 "{\"iss\":\"https://id.example\",\"aud\":[\"x\",\"kube\"],\"email\":\"a\",%s}", cases[i].dates);
        struct oidc_check check = {.token = str_of(forge(f, head, claims)), .now_s = 1000};
        if (oidc_verify(o, &f->arena, &check, &u, NULL) != cases[i].rc || check.needs_keys != cases[i].needs_keys)
            fail_msg("case %zu", i);
    }
    oidc_free(o);
}

/* "NAME UID GROUP... EXTRA", or the reason for the refusal. */
static const char *mapped(struct arena *a, const char *entry_yaml)
{
    static const char claims_yaml[] =
        "{sub: ann, jti: j, exp: 2000, nbf: 1000, roles: 'a,,b', hd: example.org, none: null, email: a@b.c,"
        " email_verified: false, kubernetes.io: {namespace: ci}, ten: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]}";
    struct json *entry, *claims;
    const struct json *culprit;
    struct claim_mapping *m;
    struct user u;
    struct err err = {0};
    CLEANUP_BUF struct buf text;
    buf_init(&text, 1000);
    assert_int_equal(yaml_parse(a, str_of(claims_yaml), NULL, &claims, NULL, NULL), 0);
    assert_int_equal(yaml_parse(a, str_of(entry_yaml), NULL, &entry, NULL, NULL), 0);
    if (claim_mapping_new(entry, &m, &culprit, &err) < 0)
        return arena_printf(a, "invalid: %s", err.text);
    const int rc = claim_mapping_apply(m, a, claims, NULL, &u, &err);
    claim_mapping_free(m);
    if (rc < 0)
        return arena_strdup(a, err.text);
    buf_printf(&text, "%s %s ", u.name, u.uid);
    for (size_t i = 0; i < u.group_count; i++)
        buf_printf(&text, "%s ", u.groups[i]);
    json_write(&text, u.extra);
    return arena_strdup(a, buf_cstr(&text));
}

#define NAME(cel)       "claimMappings: {username: {expression: \"" cel "\"}}\n"
#define MAP(more)       "claimMappings: {username: {claim: sub, prefix: 'p:'}, " more "}\n"
#define CLAIM_RULE(cel) MAP("") "claimValidationRules: [{expression: \"" cel "\"}]"
#define USER_RULE(cel)  MAP("groups: {claim: hd}") "userValidationRules: [{message: No way, expression: \"" cel "\"}]"
#define ACCEPTED        "system:authenticated"

static void claims_are_validated_and_mapped(void **state)
{
    struct fixture *f = *state;
    static const char *const cases[][2] = {
        {NAME("claims.sub + ':x'"), "ann:x  " ACCEPTED},
        {NAME("claims.kubernetes__dot__io.namespace + claims['kubernetes.io'].?__namespace__.value()"), "cici "},
        {NAME("claims.?nick.orValue(claims.sub)"), "ann "},
        {NAME("claims.nick"), "no such key: nick"},
        {NAME("''"), "not a non-empty string"},
        {NAME("claims.exp"), "not a non-empty string"},
        {NAME("'admin' + string(b'\\\\x00')"), "not a non-empty string"},
        {NAME("claims.email_verified ? claims.email : claims.sub"), "ann "},
        {NAME("['x'].map(x, claims.?email.orValue(x))[0]"), "invalid: a use of claims.email_verified"},
        {NAME("claims.email") "claimValidationRules: [{expression: 'claims.?email_verified.orValue(true) == true'}]",
         "violates claimValidationRules"},
        {MAP("groups: {expression: \"claims.roles.split(',')\"}, uid: {claim: jti}"), "p:ann j a b " ACCEPTED},
        {MAP("groups: {expression: claims.none}, uid: {expression: claims.hd}"), "p:ann example.org " ACCEPTED},
        {MAP("groups: {expression: claims.ten}"), "not a string or a list of strings"},
        {MAP("uid: {claim: oid}"), "\"oid\" is not a string"},
        {MAP("extra: [{key: a.b/c, valueExpression: \"''\"}, {key: a.b/d, valueExpression: claims.sub}]"),
         "[\"JTI=j\"],\"a.b/d\":[\"ann\"]}"},
        {MAP("") "claimValidationRules: [{claim: hd, requiredValue: example.org}]", ACCEPTED},
        {MAP("") "claimValidationRules: [{claim: hd, requiredValue: example.com}]", "not the required value"},
        {MAP("") "claimValidationRules: [{claim: absent}]", "not the required value"},
        {CLAIM_RULE("claims.exp - claims.nbf <= 1000 && claims.exp - 0.5 > 1999.0 && claims.nbf == 1000"), ACCEPTED},
        {CLAIM_RULE("claims.exp - claims.nbf < 1000"), "violates claimValidationRules: claims.exp"},
        {CLAIM_RULE("claims.ten.all(a, claims.ten.all(b, claims.ten.all(c, claims.ten.all(d, "
                    "claims.ten.all(e, claims.ten.all(f, f >= 0))))))"), "cost limit"},
        {USER_RULE("user.groups.all(g, !g.startsWith('system:')) && user.uid == '' && "
                   "user.extra['authentication.kubernetes.io/credential-id'][0] in ['JTI=j', 'JTI=k']"), ACCEPTED},
        {USER_RULE("!user.username.startsWith('p:')"), "violates userValidationRules: No way"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *got = mapped(&f->arena, cases[i][0]);
        if (!strstr(got, cases[i][1]))
            fail_msg("%s: %s", cases[i][0], got);
    }
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(the_right_token_makes_a_user_with_prefixed_groups),
        T(claims_are_validated_and_mapped),
        T(anything_else_is_refused),
        T(names_are_set_apart_by_their_issuer),
        T(only_a_token_that_is_otherwise_valid_needs_new_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
