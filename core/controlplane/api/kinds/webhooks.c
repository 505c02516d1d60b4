/*
 * Configurations of admission webhooks, policies and their bindings: defaults and validation, as
 * upstream's pkg/apis/admissionregistration.
 */
#include "controlplane/api/admission/match.h"
#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/unique.h"
#include "lib/codec/names.h"

enum { MAX_AUDIT_ANNOTATIONS = 20 };

static void default_match(struct arena *a, struct json *o)
{
    set_missing(a, o, "matchPolicy", "Equivalent");
    json_object_at(a, o, "namespaceSelector");
    json_object_at(a, o, "objectSelector");
}

static void default_rules(struct arena *a, struct json *rules)
{
    for (struct json *r = json_first(rules); r; r = r->next)
        set_missing(a, r, "scope", "*");
}

/* ---- rules ---- */

static void check_wildcard(struct field_errors *e, const struct field *f, const struct json *list,
                           const char *why)
{
    bool any = false;
    if (!json_count(list))
        field_required(e, f, NULL);
    for (const struct json *m = json_first(list); m; m = m->next)
        any = any || str_is(json_str(m), "*");
    if (any && json_count(list) > 1)
        field_invalid(e, f, list, why);
}

/* "pods", "pods/log", with a * for either part: none that another one includes. */
static void check_rule_resources(struct field_errors *e, const struct field *f,
                                 const struct json *list)
{
    struct unique any_subresource CLEANUP_UNIQUE = {0}, any_resource CLEANUP_UNIQUE = {0};
    bool all = false, every = false, plain = false;
    uint32_t i = 0;
    if (!json_count(list))
        field_required(e, f, NULL);
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        struct str rest = json_str(m), name, sub;
        if (!rest.n) {
            field_required(e, FIELD_AT(f, i), NULL);
            continue;
        }
        all = all || str_is(rest, "*/*");
        every = every || str_is(rest, "*");
        str_split(&rest, '/', &name);
        sub = rest;
        if (!sub.p) {
            plain = !str_is(name, "*"); /* of the last one, as upstream */
            continue;
        }
        if (unique_has(&any_subresource, name))
            field_invalid(e, FIELD_AT(f, i), m,
                          arena_printf(e->arena, "if '" STR_FMT "/*' is present, must not specify %s",
                                       STR_ARG(name), json_cstr(m)));
        if (unique_has(&any_resource, sub))
            field_invalid(e, FIELD_AT(f, i), m,
                          arena_printf(e->arena, "if '*/" STR_FMT "' is present, must not specify %s",
                                       STR_ARG(sub), json_cstr(m)));
        if (str_is(sub, "*"))
            unique_add(e->arena, &any_subresource, name);
        if (str_is(name, "*"))
            unique_add(e->arena, &any_resource, sub);
    }
    if (json_count(list) > 1 && all)
        field_invalid(e, f, list, "if '*/*' is present, must not specify other resources");
    if (every && plain)
        field_invalid(e, f, list,
                      "if '*' is present, must not specify other resources without subresources");
}

static void check_rule(struct field_errors *e, const struct field *f, const struct json *rule)
{
    static const char *const operations[] = {"*", "CONNECT", "CREATE", "DELETE", "UPDATE", NULL};
    static const char *const scopes[] = {"*", "Cluster", "Namespaced", NULL};
    const struct json *versions = json_get(rule, "apiVersions"), *m;
    uint32_t i = 0;
    check_wildcard(e, FIELD(f, "operations"), json_get(rule, "operations"),
                   "if '*' is present, must not specify other operations");
    for (m = json_first(json_get(rule, "operations")); m; m = m->next, i++)
        field_check_choice(e, FIELD_AT(FIELD(f, "operations"), i), m, operations);
    check_wildcard(e, FIELD(f, "apiGroups"), json_get(rule, "apiGroups"),
                   "if '*' is present, must not specify other API groups");
    check_wildcard(e, FIELD(f, "apiVersions"), versions,
                   "if '*' is present, must not specify other API versions");
    for (m = json_first(versions), i = 0; m; m = m->next, i++)
        if (!json_str(m).n)
            field_required(e, FIELD_AT(FIELD(f, "apiVersions"), i), NULL);
    check_rule_resources(e, FIELD(f, "resources"), json_get(rule, "resources"));
    field_check_choice(e, FIELD(f, "scope"), json_get(rule, "scope"), scopes);
}

static void check_rules(struct field_errors *e, const struct field *f, const struct json *rules)
{
    uint32_t i = 0;
    for (const struct json *r = json_first(rules); r; r = r->next, i++)
        check_rule(e, FIELD_AT(f, i), r);
}

static void check_match(struct field_errors *e, const struct field *f, const struct json *o)
{
    static const char *const policies[] = {"Equivalent", "Exact", NULL};
    field_check_choice(e, FIELD(f, "matchPolicy"), json_get(o, "matchPolicy"), policies);
    field_check_label_selector(e, FIELD(f, "namespaceSelector"), json_get(o, "namespaceSelector"));
    field_check_label_selector(e, FIELD(f, "objectSelector"), json_get(o, "objectSelector"));
}

/* ---- expressions ---- */

const struct cel_program *policy_expression_validate(struct field_errors *e, const struct field *f,
                                                     const struct json *text,
                                                     const struct cel_env *env,
                                                     const struct cel_type *want)
{
    struct cel_program *program;
    struct cel_problem problem = {0};
    struct err err = {0};
    struct str source = json_str(text);
    while (source.n && (source.p[0] == ' ' || source.p[0] == '\n' || source.p[0] == '\t'))
        source = str_make(source.p + 1, source.n - 1);
    if (!source.n) {
        field_required(e, f, NULL);
        return NULL;
    }
    if (cel_compile(e->arena, env, json_str(text), want, &program, &problem, &err) == 0)
        return program;
    const char *why = arena_printf(e->arena, "compilation failed: " STR_FMT,
                                   STR_ARG(problem.text.n ? problem.text : str_of(err.text)));
    field_invalid(e, f, text, why ? why : "");
    return NULL;
}

static void check_conditions(struct field_errors *e, const struct field *f, const struct json *list,
                             size_t variables)
{
    struct unique seen CLEANUP_UNIQUE = {0};
    const struct cel_env env = {.variables = match_variables, .variable_count = variables};
    uint32_t i = 0;
    if (json_count(list) > 64)
        field_too_many(e, f, json_count(list), 64);
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        struct str name = json_path_str(m, "name");
        (void)policy_expression_validate(e, FIELD(at, "expression"), json_get(m, "expression"), &env,
                                         &cel_bool);
        if (!name.n)
            field_required(e, FIELD(at, "name"), NULL);
        else
            field_check_name(e, FIELD(at, "name"), name, names_qualified);
        if (name.n && !unique_add(e->arena, &seen, name))
            field_duplicate(e, FIELD(at, "name"), name);
    }
}

/* ---- webhooks ---- */

static void default_webhooks(struct write *w)
{
    bool mutating = str_starts(json_path_str(w->object, "kind"), STR("Mutating"));
    for (struct json *h = json_first(json_get(w->object, "webhooks")); h; h = h->next) {
        struct json *service = json_path(h, "clientConfig.service");
        default_match(w->a, h);
        default_rules(w->a, json_get(h, "rules"));
        set_missing(w->a, h, "failurePolicy", "Fail");
        set_missing_i64(w->a, h, "timeoutSeconds", 10);
        if (mutating)
            set_missing(w->a, h, "reinvocationPolicy", "Never");
        set_missing_i64(w->a, service, "port", 443);
    }
}

/* Its segments are names. */
static void check_url_path(struct field_errors *e, const struct field *f, struct str path)
{
    struct str rest = str_make(path.p + 1, path.n - 1), step, line;
    if (str_is(path, "//")) {
        field_invalid_str(e, f, path, "segment[0] may not be empty");
        return;
    }
    if (path.p[0] != '/')
        field_invalid_str(e, f, path, "must start with a '/'");
    if (rest.n && rest.p[rest.n - 1] == '/')
        rest.n--;
    for (int i = 0; str_split(&rest, '/', &step); i++) {
        const char *faults = step.n ? names_dns1123_subdomain(step) : NULL;
        struct str lines = str_of(faults);
        if (!step.n)
            field_invalid_str(e, f, path, arena_printf(e->arena, "segment[%d] may not be empty", i));
        while (faults && str_split(&lines, '\n', &line))
            field_invalid_str(e, f, path,
                              arena_printf(e->arena, "segment[%d]: " STR_FMT, i, STR_ARG(line)));
    }
}

void hook_client_validate(struct field_errors *e, const struct field *f, const struct json *config)
{
    const struct json *url = json_get(config, "url"), *service = json_get(config, "service");
    struct str path = json_path_str(service, "path");
    if (json_absent(url) == json_absent(service)) {
        field_required(e, f, "exactly one of url or service is required");
        return;
    }
    if (!json_absent(service)) {
        const struct field *s = FIELD(f, "service");
        int64_t port = json_path_i64(service, "port", 443);
        /* Upstream reports each at the other's field, so the message says which one is missing. */
        if (!json_path_str(service, "namespace").n)
            field_required(e, FIELD(s, "name"), "the service needs a name and a namespace, and has no namespace");
        if (!json_path_str(service, "name").n)
            field_required(e, FIELD(s, "namespace"), "the service needs a name and a namespace, and has no name");
        if (port < 1 || port > 65535)
            field_invalid(e, FIELD(s, "port"), json_get(service, "port"),
                          "port is not valid: must be between 1 and 65535, inclusive");
        if (path.n && !str_is(path, "/"))
            check_url_path(e, FIELD(s, "path"), path);
        return;
    }
    struct str text = json_str(url);
    const char *const where = text.p;
    if (!str_starts(text, STR("https://")))
        field_invalid(e, FIELD(f, "url"), url,
                      "'https' is the only allowed URL scheme; desired format: https://host[/path]");
    else if (text.n == 8 || where[8] == '/')
        field_invalid(e, FIELD(f, "url"), url,
                      "host must be specified; desired format: https://host[/path]");
    else if (memchr(where, '@', text.n))
        field_invalid(e, FIELD(f, "url"), url, "user information is not permitted in the URL");
    else if (memchr(where, '#', text.n))
        field_invalid(e, FIELD(f, "url"), url, "fragments are not permitted in the URL");
    else if (memchr(where, '?', text.n))
        field_invalid(e, FIELD(f, "url"), url, "query parameters are not permitted in the URL");
}

static void check_versions(struct field_errors *e, const struct field *f, const struct json *list)
{
    bool known = false;
    int64_t i = 0;
    if (!json_count(list)) {
        field_required(e, f, "must specify one of v1, v1beta1");
        return;
    }
    CLEANUP_LIST_INDEX struct list_index index = list_index_of(list, NULL);
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        const struct json *o = list_index_find(&index, m);
        if (o != m)
            field_invalid(e, FIELD_AT(f, i), m, "duplicate version");
        else
            field_check_name(e, FIELD_AT(f, i), json_str(m), names_dns1035_label);
        known = known || str_is(json_str(m), "v1") || str_is(json_str(m), "v1beta1");
    }
    if (!known)
        field_invalid(e, f, list, "must include at least one of v1, v1beta1");
}

static void check_webhook(struct field_errors *e, const struct field *f, const struct json *h)
{
    static const char *const failures[] = {"Fail", "Ignore", NULL};
    static const char *const effects[] = {"None", "NoneOnDryRun", NULL};
    static const char *const again[] = {"IfNeeded", "Never", NULL};
    struct str name = json_path_str(h, "name");
    size_t dots = 0;
    for (size_t i = 0; i < name.n; i++)
        dots += name.p[i] == '.';
    if (!name.n)
        field_required(e, FIELD(f, "name"), NULL);
    else if (names_dns1123_subdomain(name))
        field_check_name(e, FIELD(f, "name"), name, names_dns1123_subdomain);
    else if (dots < 2)
        field_invalid_str(e, FIELD(f, "name"), name,
                          "should be a domain with at least three segments separated by dots");
    check_rules(e, FIELD(f, "rules"), json_get(h, "rules"));
    field_check_choice(e, FIELD(f, "failurePolicy"), json_get(h, "failurePolicy"), failures);
    check_match(e, f, h);
    if (json_absent(json_get(h, "sideEffects")))
        field_required(e, FIELD(f, "sideEffects"), "must specify one of None, NoneOnDryRun");
    field_check_choice(e, FIELD(f, "sideEffects"), json_get(h, "sideEffects"), effects);
    int64_t seconds = json_path_i64(h, "timeoutSeconds", 10);
    if (seconds < 1 || seconds > 30)
        field_invalid_int(e, FIELD(f, "timeoutSeconds"), seconds,
                          "the timeout value must be between 1 and 30 seconds");
    field_check_choice(e, FIELD(f, "reinvocationPolicy"), json_get(h, "reinvocationPolicy"), again);
    hook_client_validate(e, FIELD(f, "clientConfig"), json_get(h, "clientConfig"));
    check_versions(e, FIELD(f, "admissionReviewVersions"), json_get(h, "admissionReviewVersions"));
    check_conditions(e, FIELD(f, "matchConditions"), json_get(h, "matchConditions"), SCOPE_WEBHOOK);
}

static void validate_webhooks(struct write *w)
{
    struct unique seen CLEANUP_UNIQUE = {0};
    const struct field *f = FIELD(NULL, "webhooks");
    const struct json *list = json_get(w->object, "webhooks");
    uint32_t i = 0;
    for (const struct json *h = json_first(list); h; h = h->next, i++) {
        check_webhook(&w->errors, FIELD_AT(f, i), h);
        const struct str name = json_path_str(h, "name");
        if (name.n && !unique_add(w->a, &seen, name))
            field_duplicate(&w->errors, FIELD(FIELD_AT(f, i), "name"), name);
    }
}

/* There is no spec: the generation counts changes of the list. */
static void count_changes(struct write *w)
{
    if (!json_equal(json_get(w->object, "webhooks"), json_get(w->old, "webhooks")))
        json_set_i64(w->a, json_get(w->object, "metadata"), "generation",
                     json_path_i64(w->old, "metadata.generation", 0) + 1);
}

const struct kind kind_mutating_webhooks = {
    .group = "admissionregistration.k8s.io",
    .resource = "mutatingwebhookconfigurations",
    .flags = KIND_GENERATION | KIND_CONDITIONAL,
    .set_defaults = default_webhooks,
    .prepare_update = count_changes,
    .validate = validate_webhooks,
};

const struct kind kind_validating_webhooks = {
    .group = "admissionregistration.k8s.io",
    .resource = "validatingwebhookconfigurations",
    .flags = KIND_GENERATION | KIND_CONDITIONAL,
    .set_defaults = default_webhooks,
    .prepare_update = count_changes,
    .validate = validate_webhooks,
};

/* ---- policies ---- */

void policy_default(struct write *w)
{
    struct json *spec = json_get(w->object, "spec"), *match = json_get(spec, "matchConstraints");
    set_missing(w->a, spec, "failurePolicy", "Fail");
    if (!match)
        return;
    default_match(w->a, match);
    default_rules(w->a, json_get(match, "resourceRules"));
    default_rules(w->a, json_get(match, "excludeResourceRules"));
}

static void check_resources(struct field_errors *e, const struct field *f, const struct json *match)
{
    check_match(e, f, match);
    check_rules(e, FIELD(f, "resourceRules"), json_get(match, "resourceRules"));
    check_rules(e, FIELD(f, "excludeResourceRules"), json_get(match, "excludeResourceRules"));
}

static void check_validation(struct field_errors *e, const struct field *f, const struct json *v,
                             const struct cel_env *env)
{
    static const char *const reasons[] = {"Forbidden", "Invalid", "RequestEntityTooLarge",
                                          "Unauthorized", NULL};
    const struct json *message = json_get(v, "message");
    (void)policy_expression_validate(e, FIELD(f, "expression"), json_get(v, "expression"), env,
                                     &cel_bool);
    if (message && json_str(message).n && memchr(json_str(message).p, '\n', json_str(message).n))
        field_invalid(e, FIELD(f, "message"), message, "must not contain line breaks");
    if (json_path_str(v, "messageExpression").n)
        (void)policy_expression_validate(e, FIELD(f, "messageExpression"),
                                         json_get(v, "messageExpression"), env, &cel_string);
    field_check_choice(e, FIELD(f, "reason"), json_get(v, "reason"), reasons);
}

/* Each sees those before it. */
static void check_variables(struct field_errors *e, const struct field *f, const struct json *list,
                            struct match_env *x)
{
    struct unique seen CLEANUP_UNIQUE = {0};
    uint32_t i = 0;
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(f, i);
        struct str name = json_path_str(m, "name");
        if (!name.n)
            field_required(e, FIELD(at, "name"), "name is not specified");
        if (name.n && !unique_add(e->arena, &seen, name))
            field_duplicate(e, FIELD(at, "name"), name);
        match_env_add(x, name,
                      policy_expression_validate(e, FIELD(at, "expression"),
                                                 json_get(m, "expression"), &x->env, NULL));
    }
}

const struct match_env *policy_validate(struct write *w, bool patches)
{
    static const char *const failures[] = {"Fail", "Ignore", NULL};
    struct field_errors *e = &w->errors;
    const struct json *spec = json_get(w->object, "spec"), *kind = json_get(spec, "paramKind");
    const struct json *match = json_get(spec, "matchConstraints");
    const struct field *f = FIELD(NULL, "spec");
    struct match_env *x = arena_zalloc(w->a, sizeof *x);
    if (!x || match_env_init(x, w->a, !json_absent(kind), json_count(json_get(spec, "variables"))) < 0)
        return NULL;
    x->env.patches = patches;
    field_check_enum(e, FIELD(f, "failurePolicy"), json_get(spec, "failurePolicy"), failures);
    if (!json_absent(kind) && !json_path_str(kind, "apiVersion").n)
        field_required(e, FIELD(FIELD(f, "paramKind"), "apiVersion"), NULL);
    if (!json_absent(kind) && !json_path_str(kind, "kind").n)
        field_required(e, FIELD(FIELD(f, "paramKind"), "kind"), NULL);
    if (json_absent(match))
        field_required(e, FIELD(f, "matchConstraints"), NULL);
    else if (!json_count(json_get(match, "resourceRules")))
        field_required(e, FIELD(FIELD(f, "matchConstraints"), "resourceRules"), NULL);
    check_resources(e, FIELD(f, "matchConstraints"), match);
    check_conditions(e, FIELD(f, "matchConditions"), json_get(spec, "matchConditions"),
                     json_absent(kind) ? SCOPE_PLAIN : SCOPE__COUNT);
    check_variables(e, FIELD(f, "variables"), json_get(spec, "variables"), x);
    return x;
}

static void check_annotation_key(struct write *w, const struct field *f, const struct json *list,
                                 const struct json *annotation)
{
    const struct str key = json_path_str(annotation, "key");
    const struct json *first = json_first(list);
    field_check_name(&w->errors, f, arena_join(w->a, (struct str[]){w->name, STR("/"), key}, 3), names_qualified);
    while (!str_eq(json_path_str(first, "key"), key))
        first = first->next;
    if (first != annotation)
        field_duplicate(&w->errors, f, key);
}

/* An unchanged list only has to compile, which is all that earlier releases required. */
static void check_annotations(struct write *w, const struct field *f, const struct json *list,
                              const struct cel_env *env)
{
    struct field_errors *e = &w->errors;
    const bool changed = !json_equal(list, json_path(w->old, "spec.auditAnnotations"));
    uint32_t i = 0;
    if (changed && json_count(list) > MAX_AUDIT_ANNOTATIONS) {
        field_too_many(e, f, json_count(list), MAX_AUDIT_ANNOTATIONS);
        return;
    }
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        const struct field *at = FIELD(FIELD_AT(f, i), "valueExpression");
        const struct json *text = json_get(m, "valueExpression");
        const struct cel_program *program = policy_expression_validate(e, at, text, env, NULL);
        if (!changed)
            continue;
        check_annotation_key(w, FIELD(FIELD_AT(f, i), "key"), list, m);
        const enum cel_type_kind type = program ? cel_program_type(program)->kind : CEL_T_DYN;
        if (type != CEL_T_STRING && type != CEL_T_NULL && type != CEL_T_DYN)
            field_invalid(e, at, text, "must evaluate to one of [string null_type]");
    }
}

static void validate_policy(struct write *w)
{
    struct field_errors *e = &w->errors;
    const struct json *spec = json_get(w->object, "spec"), *m;
    const struct json *checks = json_get(spec, "validations"), *audit = json_get(spec, "auditAnnotations");
    const struct field *f = FIELD(NULL, "spec");
    const struct match_env *x = policy_validate(w, false);
    uint32_t i = 0;
    if (!x) /* the arena tells */
        return;
    if (!json_count(checks) && !json_count(audit)) {
        static const char neither[] = "validations or auditAnnotations must contain at least one item";
        field_required(e, FIELD(f, "validations"), neither);
        field_required(e, FIELD(f, "auditAnnotations"), neither);
    }
    for (m = json_first(checks); m; m = m->next, i++)
        check_validation(e, FIELD_AT(FIELD(f, "validations"), i), m, &x->env);
    check_annotations(w, FIELD(f, "auditAnnotations"), audit, &x->env);
}

const struct kind kind_admission_policy = {
    .group = "admissionregistration.k8s.io",
    .resource = "validatingadmissionpolicies",
    .flags = KIND_STATUS | KIND_STATUS_ONLY | KIND_GENERATION | KIND_CONDITIONAL,
    .set_defaults = policy_default,
    .validate = validate_policy,
};

/* ---- bindings ---- */

void policy_binding_default(struct write *w)
{
    struct json *match = json_path(w->object, "spec.matchResources");
    if (!match)
        return;
    default_match(w->a, match);
    default_rules(w->a, json_get(match, "resourceRules"));
    default_rules(w->a, json_get(match, "excludeResourceRules"));
}

static void check_param(struct field_errors *e, const struct field *f, const struct json *ref)
{
    static const char *const missing[] = {"Allow", "Deny", NULL};
    bool named = json_path_str(ref, "name").n != 0, selects = !json_absent(json_get(ref, "selector"));
    if (named && selects) {
        field_forbidden(e, FIELD(f, "name"), "name and selector are mutually exclusive");
        field_forbidden(e, FIELD(f, "selector"), "name and selector are mutually exclusive");
    } else if (!named && !selects) {
        field_required(e, f, "one of name or selector must be specified");
    }
    field_check_label_selector(e, FIELD(f, "selector"), json_get(ref, "selector"));
    field_check_enum(e, FIELD(f, "parameterNotFoundAction"), json_get(ref, "parameterNotFoundAction"),
                     missing);
}

void policy_binding_validate(struct write *w)
{
    struct field_errors *e = &w->errors;
    const struct json *spec = json_get(w->object, "spec");
    const struct field *f = FIELD(NULL, "spec");
    if (!json_path_str(spec, "policyName").n)
        field_required(e, FIELD(f, "policyName"), NULL);
    else
        field_check_name(e, FIELD(f, "policyName"), json_path_str(spec, "policyName"), names_dns1123_subdomain);
    if (!json_absent(json_get(spec, "paramRef")))
        check_param(e, FIELD(f, "paramRef"), json_get(spec, "paramRef"));
    check_resources(e, FIELD(f, "matchResources"), json_get(spec, "matchResources"));
}

static void validate_binding(struct write *w)
{
    struct unique seen CLEANUP_UNIQUE = {0};
    static const char *const actions[] = {"Audit", "Deny", "Warn", NULL};
    struct field_errors *e = &w->errors;
    const struct json *list = json_path(w->object, "spec.validationActions");
    const struct field *at = FIELD(FIELD(NULL, "spec"), "validationActions");
    bool denies = false, warns = false;
    uint32_t i = 0;
    policy_binding_validate(w);
    if (!json_count(list))
        field_required(e, at, "at least one validation action is required");
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        denies = denies || str_is(json_str(m), "Deny");
        warns = warns || str_is(json_str(m), "Warn");
        field_check_choice(e, FIELD_AT(at, i), m, actions);
        if (!unique_add(w->a, &seen, json_str(m)))
            field_duplicate(e, FIELD_AT(at, i), json_str(m));
    }
    if (denies && warns)
        field_invalid(e, at, list, "must not contain both Deny and Warn (repeating the same validation "
                                   "failure information in the API response and headers serves no "
                                   "purpose)");
}

const struct kind kind_admission_binding = {
    .group = "admissionregistration.k8s.io",
    .resource = "validatingadmissionpolicybindings",
    .flags = KIND_GENERATION | KIND_CONDITIONAL,
    .set_defaults = policy_binding_default,
    .validate = validate_binding,
};
