/*
 * Validates api.authentication, an AuthenticationConfiguration of apiserver.config.k8s.io, by the
 * rules of kube-apiserver. In `prefix`, "" is a value.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/oidc/claim_mapping.h"
#include "machine/config/config_check.h"
#include "machine/config/config_document.h"

enum { MAX_ISSUERS = 64 };

/* ---- rules ---- */

const char *config_check_issuer_url(struct config_value *v)
{
    return config_https_ok(json_str(v->json)) && !strpbrk(json_cstr(v->json), "?#")
               ? NULL
               : "an https URL without credentials, query or fragment";
}

static struct str without_final_slashes(struct str url)
{
    while (str_ends(url, STR("/")))
        url.n--;
    return url;
}

static const char *check_issuer(struct config_value *v)
{
    if (str_eq(without_final_slashes(json_path_str(v->json, "url")),
               without_final_slashes(json_path_str(v->json, "discoveryURL"))))
        return config_blame(v, "discoveryURL", "the discovery document's URL, not the issuer's");
    if (field_is_set(v, "certificateAuthority") &&
        !config_certificates_ok(json_path_str(v->json, "certificateAuthority")))
        return config_blame(v, "certificateAuthority", "valid PEM certificates");
    if (!field_is_unset_or(v, "audienceMatchPolicy", "MatchAny"))
        return config_blame(v, "audienceMatchPolicy", "MatchAny");
    if (json_count(json_get(v->json, "audiences")) > 1 && !field_is_set(v, "audienceMatchPolicy"))
        return config_blame(v, "audiences", "one audience, or `audienceMatchPolicy: MatchAny`");
    if (!field_is_unset_or(v, "egressSelectorType", "controlplane"))
        return config_blame(v, "egressSelectorType",
                            "controlplane: issuers are reached from the node's own network");
    return NULL;
}

static const char one_source[] = "either claim or expression";

static const char *check_claim_rule(struct config_value *v)
{
    if (field_is_set(v, "claim") == field_is_set(v, "expression"))
        return one_source;
    if (field_is_set(v, "claim") && field_is_set(v, "message"))
        return config_blame(v, "message", "a message only with expression");
    if (field_is_set(v, "expression") && field_is_set(v, "requiredValue"))
        return config_blame(v, "requiredValue", "a required value only with claim");
    return NULL;
}

static const char *check_source(struct config_value *v)
{
    return field_is_set(v, "claim") && field_is_set(v, "expression") ? one_source : NULL;
}

static const char *check_prefixed(struct config_value *v)
{
    const bool prefix = !json_absent(json_get(v->json, "prefix"));
    if (check_source(v))
        return one_source;
    if (field_is_set(v, "expression") && prefix)
        return config_blame(v, "prefix", "a prefix only with claim: add it in the expression");
    return field_is_set(v, "claim") && !prefix ? "the key 'prefix' beside claim; \"\" is no prefix"
                                               : NULL;
}

static const char *check_username(struct config_value *v)
{
    return field_is_set(v, "claim") || field_is_set(v, "expression") ? check_prefixed(v)
                                                                     : one_source;
}

static const char *check_extra_key(struct config_value *v)
{
    struct str key = json_str(v->json), domain;
    if (!user_extra_key_ok(key) || !str_split(&key, '/', &domain))
        return "a domain and a path in lower case, like example.com/team";
    if (str_is(domain, "k8s.io") || str_ends(domain, STR(".k8s.io")) ||
        str_is(domain, "kubernetes.io") || str_ends(domain, STR(".kubernetes.io")))
        return "a domain outside k8s.io and kubernetes.io, which are reserved";
    return NULL;
}

static const char *check_expressions(struct config_value *v)
{
    struct claim_mapping *mapping = NULL;
    const int rc = claim_mapping_new(v->json, &mapping, &v->json, &v->scratch);
    claim_mapping_free(mapping);
    return rc < 0 ? v->scratch.text : NULL;
}

static const char *check_path(struct config_value *v)
{
    return str_starts(json_str(v->json), STR("/")) ? NULL : "a path like /healthz";
}

static const char *check_anonymous(struct config_value *v)
{
    if (field_is_set(v, "conditions") && !json_path_bool(v->json, "enabled", false))
        return config_blame(v, "conditions", "conditions only with `enabled: true`");
    return NULL;
}

static const char *check_document(struct config_value *v)
{
    if (json_count(json_get(v->json, "jwt")) <= MAX_ISSUERS)
        return config_document_check_kind(v, "AuthenticationConfiguration");
    err_set(&v->scratch, E_INVALID, "at most %d issuers", MAX_ISSUERS);
    return config_blame(v, "jwt", v->scratch.text);
}

/* ---- the schema ---- */

#define TEXT           .type = JSON_STRING
#define OBJECT(fields) .type = JSON_OBJECT, .members = (fields)

static const struct field_rule issuer[] = {
    {"url", TEXT, .required = true, .check = config_check_issuer_url},
    {"discoveryURL", TEXT, .check = config_check_issuer_url},
    {"certificateAuthority", TEXT},
    {"audiences", TEXT, .list = true, .required = true, .unique = {""}},
    {"audienceMatchPolicy", TEXT},
    {"egressSelectorType", TEXT},
    {0},
};
static const struct field_rule claim_rule[] = {
    {"claim", TEXT}, {"requiredValue", TEXT}, {"expression", TEXT}, {"message", TEXT}, {0}};
static const struct field_rule user_rule[] = {
    {"expression", TEXT, .required = true}, {"message", TEXT}, {0}};
static const struct field_rule source[] = {{"claim", TEXT}, {"expression", TEXT}, {0}};
static const struct field_rule prefixed[] = {
    {"claim", TEXT}, {"prefix", TEXT}, {"expression", TEXT}, {0}};
static const struct field_rule extra[] = {
    {"key", TEXT, .required = true, .check = check_extra_key},
    {"valueExpression", TEXT, .required = true},
    {0},
};
static const struct field_rule mappings[] = {
    {"username", OBJECT(prefixed), .required = true, .check = check_username},
    {"groups", OBJECT(prefixed), .check = check_prefixed},
    {"uid", OBJECT(source), .check = check_source},
    {"extra", OBJECT(extra), .list = true, .unique = {"key"}},
    {0},
};
static const struct field_rule entry[] = {
    {"issuer", OBJECT(issuer), .required = true, .check = check_issuer},
    {"claimValidationRules", OBJECT(claim_rule), .list = true, .check = check_claim_rule,
     .unique = {"claim", "expression"}},
    {"claimMappings", OBJECT(mappings), .required = true},
    {"userValidationRules", OBJECT(user_rule), .list = true, .unique = {"expression"}},
    {0},
};
static const struct field_rule condition[] = {{"path", TEXT, .required = true, .check = check_path},
                                              {0}};
static const struct field_rule anonymous[] = {
    {"enabled", .type = JSON_BOOL}, {"conditions", OBJECT(condition), .list = true}, {0}};
static const struct field_rule document[] = {
    {"apiVersion", TEXT},
    {"kind", TEXT},
    {"jwt", OBJECT(entry), .list = true, .check = check_expressions,
     .unique = {"issuer.url", "issuer.discoveryURL"}},
    {"anonymous", OBJECT(anonymous), .check = check_anonymous},
    {0},
};

const char *config_check_authentication(struct config_value *v)
{
    static const struct field_rule root = {OBJECT(document), .check = check_document};
    return config_document_check(v, &root);
}

const char *config_check_api(struct config_value *v)
{
    const struct str own = json_path_str(v->json, "service_account.issuer");
    bool taken = str_eq(own, json_path_str(v->json, "oidc.issuer_url"));
    for (const struct json *e = json_first(json_path(v->json, "authentication.jwt")); e;
         e = e->next)
        taken |= str_eq(own, json_path_str(e, "issuer.url"));
    return own.n && taken ? config_blame(v, "service_account.issuer",
                                         "a URL that neither api.oidc nor api.authentication has")
                          : NULL;
}
