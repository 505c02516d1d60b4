/* See config_auth_webhooks.h. An AuthorizationConfiguration has the rules of kube-apiserver. */
#include "machine/config/config_auth_webhooks.h"

#include "controlplane/api/auth/webhook/access_review.h"
#include "lib/codec/names.h"
#include "lib/codec/time.h"
#include "machine/config/config_check.h"
#include "machine/config/config_document.h"

_Static_assert((int)CONFIG_AUTH_WEBHOOKS == (int)AUTH_WEBHOOKS_SETTINGS_BYTES,
               "the API server reads all of the settings");

enum { MAX_CONDITIONS = 64, MAX_TIMEOUT_S = 30 };

const char *config_check_webhook_kubeconfig(struct config_value *v)
{
    struct webhook_kubeconfig k;
    if (webhook_kubeconfig_read(v->arena, v->json, &k, &v->scratch) < 0)
        return v->scratch.text;
    if ((k.tls.ca_pem.n && !config_certificates_ok(k.tls.ca_pem)) ||
        (k.tls.cert_chain_pem.n && !config_certificates_ok(k.tls.cert_chain_pem)))
        return "valid certificates in certificate-authority-data and client-certificate-data";
    return NULL;
}

static int64_t duration_ns(struct config_value *v)
{
    int64_t ns;
    return duration_parse(json_str(v->json), &ns, &v->scratch) < 0 ? -1 : ns;
}

const char *config_check_webhook_ttl(struct config_value *v)
{
    return duration_ns(v) < 0 ? "a duration like 30s or 5m" : NULL;
}

static const char *check_timeout(struct config_value *v)
{
    const int64_t ns = duration_ns(v);
    return ns <= 0 || ns > MAX_TIMEOUT_S * 1000000000LL ? "a duration above 0s and up to 30s"
                                                        : NULL;
}

static const char *check_expression(struct config_value *v)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct cel_program *program;
    return access_review_compile(&a, json_str(v->json), &program, &v->scratch) < 0 ? v->scratch.text
                                                                                   : NULL;
}

static bool is(const struct json *j, const char *path, const char *text)
{
    return str_is(json_path_str(j, path), text);
}

static const char *check_webhook(struct config_value *v)
{
    static const char version[] = "subjectAccessReviewVersion",
                      of_conditions[] = "matchConditionSubjectAccessReviewVersion";
    const uint32_t conditions = json_count(json_get(v->json, "matchConditions"));
    if (!is(v->json, version, "v1") && !is(v->json, version, "v1beta1"))
        return config_blame(v, version, "v1 or v1beta1");
    if (!is(v->json, "failurePolicy", "NoOpinion") && !is(v->json, "failurePolicy", "Deny"))
        return config_blame(v, "failurePolicy", "NoOpinion or Deny");
    if (!is(v->json, "connectionInfo.type", "KubeConfigFile"))
        return config_blame(v, "connectionInfo.type", "KubeConfigFile");
    if (!is(v->json, of_conditions, "v1") && (conditions || !is(v->json, of_conditions, "")))
        return "`matchConditionSubjectAccessReviewVersion: v1`";
    return conditions > MAX_CONDITIONS ? config_blame(v, "matchConditions", "at most 64 conditions")
                                       : NULL;
}

static const char *check_authorizer(struct config_value *v)
{
    const bool is_webhook = is(v->json, "type", "Webhook");
    if (!is_webhook && !is(v->json, "type", "Node") && !is(v->json, "type", "RBAC"))
        return config_blame(v, "type", "Node, RBAC or Webhook");
    if (names_dns1123_subdomain(json_path_str(v->json, "name")))
        return config_blame(v, "name", "lower-case letters, digits, '-' and '.'");
    return is_webhook == json_absent(json_get(v->json, "webhook"))
               ? "the key 'webhook' if and only if the type is Webhook"
               : NULL;
}

static const char *check_document(struct config_value *v)
{
    unsigned node = 0, rbac = 0;
    for (const struct json *z = json_first(json_get(v->json, "authorizers")); z; z = z->next) {
        node += is(z, "type", "Node");
        rbac += is(z, "type", "RBAC");
    }
    if (node != 1 || rbac != 1)
        return config_blame(
            v, "authorizers",
            "one authorizer of type Node and one of type RBAC, which the cluster itself needs");
    return config_document_check_kind(v, "AuthorizationConfiguration");
}

#define TEXT           .type = JSON_STRING
#define OBJECT(fields) .type = JSON_OBJECT, .members = (fields)

static const struct field_rule connection[] = {
    {"type", TEXT, .required = true}, {"kubeConfigFile", TEXT, .required = true}, {0}};
static const struct field_rule condition[] = {
    {"expression", TEXT, .required = true, .check = check_expression}, {0}};
static const struct field_rule webhook[] = {
    {"timeout", TEXT, .required = true, .check = check_timeout},
    {"authorizedTTL", TEXT, .check = config_check_webhook_ttl},
    {"unauthorizedTTL", TEXT, .check = config_check_webhook_ttl},
    {"cacheAuthorizedRequests", .type = JSON_BOOL},
    {"cacheUnauthorizedRequests", .type = JSON_BOOL},
    {"subjectAccessReviewVersion", TEXT, .required = true},
    {"matchConditionSubjectAccessReviewVersion", TEXT},
    {"failurePolicy", TEXT, .required = true},
    {"connectionInfo", OBJECT(connection), .required = true},
    {"matchConditions", OBJECT(condition), .list = true, .unique = {"expression"}},
    {0},
};
static const struct field_rule authorizer[] = {
    {"type", TEXT, .required = true},
    {"name", TEXT, .required = true},
    {"webhook", OBJECT(webhook), .check = check_webhook},
    {0},
};
static const struct field_rule document[] = {
    {"apiVersion", TEXT},
    {"kind", TEXT},
    {"authorizers", OBJECT(authorizer), .list = true, .required = true, .check = check_authorizer,
     .unique = {"name"}},
    {0},
};

const char *config_check_authorization(struct config_value *v)
{
    static const struct field_rule root = {OBJECT(document), .check = check_document};
    return config_document_check(v, &root);
}

static bool is_missing(const struct config_value *v, const struct json *name)
{
    return name && json_absent(json_get_str(json_get(v->json, "kubeconfigs"), json_str(name)));
}

const char *config_check_auth_webhooks(struct config_value *v)
{
    const struct json *name = json_path(v->json, "token.kubeconfig");
    for (const struct json *z = json_first(json_path(v->json, "authorization.authorizers"));
         z && !is_missing(v, name); z = z->next)
        name = json_path(z, "webhook.connectionInfo.kubeConfigFile");
    if (!is_missing(v, name))
        return NULL;
    v->json = name;
    return "a name in api.auth_webhooks.kubeconfigs";
}
