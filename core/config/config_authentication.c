/*
 * Validates api.authentication, an AuthenticationConfiguration of apiserver.config.k8s.io, by the
 * rules of kube-apiserver. As there, null and "" mean that a field is not set, except in `prefix`.
 */
#include "api/auth/auth.h"
#include "api/auth/oidc/claim_mapping.h"
#include "base/str_buffer.h"
#include "config/config_check.h"

#define API_GROUP "apiserver.config.k8s.io"

enum { MAX_ISSUERS = 64, MAX_ELEMENTS = 256 };

struct field_rule {
    const char *name;
    enum json_type type;
    bool list; /* of that type */
    bool required;
    const struct field_rule *members; /* ends with one without a name */
    /* Of the value or each element, once its members are valid. As in config_keys.h. */
    const char *(*check)(struct config_value *v);
    const char *unique[2]; /* paths at which the elements of a list must differ; "": themselves */
};

static bool is_set(const struct json *j)
{
    return !json_absent(j) && !(json_is(j, JSON_STRING) && !j->string.n) &&
           !(json_is(j, JSON_ARRAY) && !json_count(j));
}

static bool has(const struct config_value *v, const char *member)
{
    return is_set(json_get(v->json, member));
}

static bool unset_or(const struct config_value *v, const char *member, const char *text)
{
    return !has(v, member) || str_is(json_path_str(v->json, member), text);
}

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
    if (has(v, "certificateAuthority") &&
        !config_certificates_ok(json_path_str(v->json, "certificateAuthority")))
        return config_blame(v, "certificateAuthority", "valid PEM certificates");
    if (!unset_or(v, "audienceMatchPolicy", "MatchAny"))
        return config_blame(v, "audienceMatchPolicy", "MatchAny");
    if (json_count(json_get(v->json, "audiences")) > 1 && !has(v, "audienceMatchPolicy"))
        return config_blame(v, "audiences", "one audience, or `audienceMatchPolicy: MatchAny`");
    if (!unset_or(v, "egressSelectorType", "controlplane"))
        return config_blame(v, "egressSelectorType",
                            "controlplane: issuers are reached from the node's own network");
    return NULL;
}

static const char one_source[] = "either claim or expression";

static const char *check_claim_rule(struct config_value *v)
{
    if (has(v, "claim") == has(v, "expression"))
        return one_source;
    if (has(v, "claim") && has(v, "message"))
        return config_blame(v, "message", "a message only with expression");
    if (has(v, "expression") && has(v, "requiredValue"))
        return config_blame(v, "requiredValue", "a required value only with claim");
    return NULL;
}

static const char *check_source(struct config_value *v)
{
    return has(v, "claim") && has(v, "expression") ? one_source : NULL;
}

static const char *check_prefixed(struct config_value *v)
{
    const bool prefix = !json_absent(json_get(v->json, "prefix"));
    if (check_source(v))
        return one_source;
    if (has(v, "expression") && prefix)
        return config_blame(v, "prefix", "a prefix only with claim: add it in the expression");
    return has(v, "claim") && !prefix ? "the key 'prefix' beside claim; \"\" is no prefix" : NULL;
}

static const char *check_username(struct config_value *v)
{
    return has(v, "claim") || has(v, "expression") ? check_prefixed(v) : one_source;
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
    if (has(v, "conditions") && !json_path_bool(v->json, "enabled", false))
        return config_blame(v, "conditions", "conditions only with `enabled: true`");
    return NULL;
}

static const char *check_document(struct config_value *v)
{
    if (!unset_or(v, "kind", "AuthenticationConfiguration"))
        return config_blame(v, "kind", "AuthenticationConfiguration");
    if (!unset_or(v, "apiVersion", API_GROUP "/v1") &&
        !unset_or(v, "apiVersion", API_GROUP "/v1beta1") &&
        !unset_or(v, "apiVersion", API_GROUP "/v1alpha1"))
        return config_blame(v, "apiVersion", API_GROUP "/v1, v1beta1 or v1alpha1");
    if (json_count(json_get(v->json, "jwt")) <= MAX_ISSUERS)
        return NULL;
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

/* ---- validation by the schema ---- */

static const char *check_value(struct config_value *v, const struct field_rule *f,
                               const struct json *j);

static const struct json *part_at(const struct json *j, const char *path)
{
    return path[0] ? json_path(j, path) : j;
}

/* Blames the second of two equal values. */
static bool repeats(struct config_value *v, const struct json *list, const char *path)
{
    for (const struct json *b = path ? json_first(list) : NULL; b; b = b->next) {
        v->json = part_at(b, path);
        for (const struct json *a = json_first(list); a != b && is_set(v->json); a = a->next)
            if (str_eq(json_str(part_at(a, path)), json_str(v->json)))
                return true;
    }
    return false;
}

static const char *check_list(struct config_value *v, const struct field_rule *f,
                              const struct json *list)
{
    if (!json_is(list, JSON_ARRAY))
        return "a list";
    if (json_count(list) > MAX_ELEMENTS) {
        err_set(&v->scratch, E_INVALID, "at most %d elements", MAX_ELEMENTS);
        return v->scratch.text;
    }
    for (const struct json *element = json_first(list); element; element = element->next) {
        const char *expected = check_value(v, f, element);
        if (expected || !is_set(element))
            return expected ? expected : "a non-empty string";
    }
    return repeats(v, list, f->unique[0]) || repeats(v, list, f->unique[1])
               ? "a value that no earlier element of the list has"
               : NULL;
}

static const char *check_member(struct config_value *v, const struct field_rule *members,
                                const struct json *member)
{
    v->json = member;
    for (const struct field_rule *f = members; f->name; f++) {
        if (!str_is(member->key, f->name))
            continue;
        if (json_absent(member))
            return NULL;
        return f->list ? check_list(v, f, member) : check_value(v, f, member);
    }
    v->scratch.text[0] = 0;
    for (const struct field_rule *f = members; f->name; f++)
        str_shorten_append(v->scratch.text, sizeof v->scratch.text, "%s %s",
                           f == members ? "one of" : ",", f->name);
    return v->scratch.text;
}

static const char *check_value(struct config_value *v, const struct field_rule *f,
                               const struct json *j)
{
    static const char *const types[] = {
        [JSON_BOOL] = "true or false", [JSON_STRING] = "a string", [JSON_OBJECT] = "a mapping"};
    v->json = j;
    if (!json_is(j, f->type) || str_find_byte(json_str(j), 0) >= 0)
        return types[f->type];
    for (const struct json *member = json_first(j); member; member = member->next) {
        const char *expected = check_member(v, f->members, member);
        if (expected)
            return expected;
    }
    v->json = j;
    for (const struct field_rule *m = f->members; m && m->name; m++) {
        if (m->required && !has(v, m->name)) {
            err_set(&v->scratch, E_INVALID, "the key '%s' with a value", m->name);
            return v->scratch.text;
        }
    }
    return f->check && is_set(j) ? f->check(v) : NULL;
}

const char *config_check_authentication(struct config_value *v)
{
    static const struct field_rule root = {OBJECT(document), .check = check_document};
    return check_value(v, &root, v->json);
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
