/* Mistakes in api.authentication, api.auth_webhooks and api.service_account are refused with their
 * place. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "machine/config/config.h"

static const char valid[] =
    "api:\n"
    " authentication:\n"
    "  apiVersion: apiserver.config.k8s.io/v1\n"
    "  kind: AuthenticationConfiguration\n"
    "  jwt:\n"
    "  - issuer: {url: 'https://a.example', audiences: [one]}\n"
    "    claimMappings: {username: {claim: sub, prefix: ''}}\n"
    "  - issuer:\n"
    "      url: https://b.example\n"
    "      discoveryURL: https://d.example/\n"
    "      certificateAuthority: null\n"
    "      audiences: [two, three]\n"
    "      audienceMatchPolicy: MatchAny\n"
    "      egressSelectorType: controlplane\n"
    "    claimValidationRules:\n"
    "    - {claim: hd, requiredValue: x}\n"
    "    - {expression: claims.a == 1, message: m}\n"
    "    claimMappings:\n"
    "      username: {expression: claims.name}\n"
    "      uid: {claim: oid}\n"
    "      extra: [{key: e.example/t, valueExpression: claims.t}]\n"
    "    userValidationRules: [{expression: user.uid != ''}]\n"
    "  anonymous: {enabled: true, conditions: [{path: /livez}]}\n"
    " service_account: {issuer: 'https://own.example'}\n"
    " auth_webhooks:\n"
    "  kubeconfigs:\n"
    "   /etc/k.yaml: {clusters: [{cluster: {server: 'https://hook'}}], users: [{user: {token: "
    "t}}]}\n"
    "  token: {kubeconfig: /etc/k.yaml, cache_ttl: 0s}\n"
    "  authorization:\n"
    "   authorizers: [{type: Node, name: node}, {type: RBAC, name: rbac},\n"
    "    {type: Webhook, name: hook, webhook: {matchConditionSubjectAccessReviewVersion: v1,\n"
    "     timeout: 3s, failurePolicy: Deny, subjectAccessReviewVersion: v1beta1,\n"
    "     connectionInfo: {type: KubeConfigFile, kubeConfigFile: /etc/k.yaml},\n"
    "     matchConditions: [{expression: has(request.uid)}]}}]\n";

static const struct mistake {
    const char *right, *wrong, *message;
} mistakes[] = {
    {"/v1", "/v2", "'apiVersion'"},
    {"kind: Authentication", "kind: Authorization", "'kind'"},
    {"jwt", "jwts", "one of apiVersion, kind, jwt, anonymous"},
    {"https://a", "http://a", "an https URL"},
    {"a.example", "a.example?x", "query"},
    {"[one]", "one", "a list"},
    {"[one]", "[]", "the key 'audiences'"},
    {"[one]", "['']", "a non-empty string"},
    {"[one]", "[1]", "a string"},
    {"[one]", "[one, two]", "MatchAny"},
    {", prefix: ''", "", "the key 'prefix'"},
    {"claim: sub, ", "", "either claim or expression"},
    {"b.example", "a.example", "no earlier element"},
    {"d.example", "b.example", "not the issuer's"},
    {"null", "/etc/ca.crt", "PEM"},
    {"three", "two", "no earlier element"},
    {"MatchAny", "MatchAll", "expected MatchAny"},
    {"controlplane", "cluster", "expected controlplane"},
    {"claimValidationRules", "claimValidationRule", "one of issuer"},
    {"requiredValue", "message", "only with expression"},
    {"message", "requiredValue", "only with claim"},
    {"claims.a == 1", "claims.a = 1", "CEL"},
    {"claims.a == 1", "claims.a", "must evaluate to bool"},
    {"claims.name", "claim.name", "undeclared reference"},
    {"claims.name", "claims.email", "email_verified"},
    {"claims.name", "claims.name, prefix: ''", "only with claim"},
    {"oid", "oid, expression: claims.oid", "either claim or expression"},
    {"e.example/t", "e.example/T", "lower case"},
    {"e.example/t", "x.k8s.io/t", "reserved"},
    {"user.uid", "user.id", "undefined field"},
    {"true", "false", "enabled: true"},
    {"/livez", "livez", "a path"},
    {"own.example", "b.example", "neither api.oidc nor api.authentication"},
    {"own.example", "own.example#x", "fragment"},
    {"https://hook", "http://hook", "since credentials are set"},
    {"{clusters: [{", "{clusters: [{name: other, ", "current-context"},
    {"token: t}", "tokenFile: t}", "without 'tokenFile': use 'token'"},
    {"token: t}", "tokn: t}", "misspelled"},
    {"token: t}", "client-key: t}", "--flatten"},
    {"{clusters:", "|\n    {clusters:", "as a mapping"},
    {"{clusters:", "{contexts: [{context: {user: u}}], clusters:", "user 'u' in 'users'"},
    {"token: t}", "client-key-data: t}", "base64"},
    {"kubeconfig: /etc", "kubeconfig: /usr", "a name in"},
    {"ConfigFile: /etc", "ConfigFile: /usr", "a name in"},
    {"ttl: 0s", "ttl: -1s", "a duration"},
    {"type: Node", "type: RBAC", "one authorizer of type Node"},
    {"type: Node", "type: AlwaysAllow", "Node, RBAC or Webhook"},
    {"name: hook", "name: rbac", "no earlier element"},
    {"timeout: 3s", "timeout: 31s", "up to 30s"},
    {"Policy: Deny", "Policy: Ignore", "NoOpinion or Deny"},
    {"matchConditionSubjectAccessReviewVersion: v1,", "", "matchConditionSubject"},
    {"request.uid", "request.name", "CEL"},
};

static void mistakes_are_refused_with_their_line(void **state)
{
    static struct config c;
    struct err err = {0};
    CLEANUP_ARENA struct arena a;
    arena_init(&a, 1 << 20);
    (void)state;
    if (config_parse("keelson.yaml", str_of(valid), &c, &err) < 0)
        fail_msg("%s", err.text);
    for (const struct mistake *m = mistakes; m < mistakes + sizeof mistakes / sizeof *m; m++) {
        const char *place = strstr(valid, m->right);
        unsigned line = 1;
        for (const char *p = valid; p < place; p++)
            line += *p == '\n';
        const char *text = arena_printf(&a, "%.*s%s%s", (int)(place - valid), valid, m->wrong,
                                        place + strlen(m->right));
        if (config_parse("keelson.yaml", str_of(text), &c, &err) == 0 ||
            !strstr(err.text, arena_printf(&a, "line %u,", line)) || !strstr(err.text, m->message))
            fail_msg("%s for %s: %s", m->wrong, m->right, err.text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(mistakes_are_refused_with_their_line)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
