/* MutatingAdmissionPolicies and their bindings, as upstream's pkg/apis/admissionregistration. */
#include "controlplane/api/admission/match.h"
#include "controlplane/api/kinds/kinds.h"
#include "lib/codec/names.h"

/* A DELETE has no object that could be changed. */
static void check_operations(struct field_errors *e, const struct field *f, const struct json *match)
{
    static const char *const operations[] = {"*", "CONNECT", "CREATE", "UPDATE", NULL};
    const struct field *at = FIELD(FIELD(f, "resourceRules"), "operations");
    for (const struct json *r = json_first(json_get(match, "resourceRules")); r; r = r->next)
        for (const struct json *o = json_first(json_get(r, "operations")); o; o = o->next)
            if (str_is(json_str(o), "DELETE"))
                field_unsupported(e, at, json_str(o), operations);
}

/* own is the field that patchType names, other must not be there. */
static void check_patch(struct field_errors *e, const struct field *f, const struct json *mutation,
                        const char *own, const char *other, const struct cel_env *env,
                        const struct cel_type *want)
{
    const char *type = json_path_cstr(mutation, "patchType");
    const char *needed = arena_printf(e->arena, "must be specified when patchType is %s", type),
               *excluded = arena_printf(e->arena, "must not be specified when patchType is %s", type),
               *shown = arena_printf(e->arena, "{%s}", other);
    if (!needed || !excluded || !shown)
        return;
    if (json_absent(json_get(mutation, own)))
        field_required(e, FIELD(f, own), needed);
    else
        (void)policy_expression_validate(e, FIELD(FIELD(f, own), "expression"),
                                         json_get(json_get(mutation, own), "expression"), env,
                                         want);
    if (!json_absent(json_get(mutation, other)))
        field_invalid_str(e, FIELD(f, other), str_of(shown), excluded);
}

static void check_mutation(struct field_errors *e, const struct field *f, const struct json *m,
                           const struct cel_env *env)
{
    static const char *const types[] = {"ApplyConfiguration", "JSONPatch", NULL};
    struct str type = json_path_str(m, "patchType");
    if (!type.n)
        field_required(e, FIELD(f, "patchType"), NULL);
    else if (str_is(type, "JSONPatch"))
        check_patch(e, f, m, "jsonPatch", "applyConfiguration", env, &cel_patch_operations);
    else if (str_is(type, "ApplyConfiguration"))
        check_patch(e, f, m, "applyConfiguration", "jsonPatch", env, &cel_patch_object);
    else
        field_unsupported(e, FIELD(f, "patchType"), type, types);
}

static void validate(struct write *w)
{
    static const char *const again[] = {"IfNeeded", "Never", NULL};
    struct field_errors *e = &w->errors;
    const struct json *spec = json_get(w->object, "spec"), *list = json_get(spec, "mutations");
    const struct field *f = FIELD(NULL, "spec");
    const struct match_env *x = policy_validate(w, true);
    uint32_t i = 0;
    if (!x) /* the arena tells */
        return;
    check_operations(e, FIELD(f, "matchConstraints"), json_get(spec, "matchConstraints"));
    if (!json_count(list))
        field_required(e, FIELD(f, "mutations"), "mutations must contain at least one item");
    for (const struct json *m = json_first(list); m; m = m->next, i++)
        check_mutation(e, FIELD_AT(FIELD(f, "mutations"), i), m, &x->env);
    if (!json_path_str(spec, "reinvocationPolicy").n)
        field_required(e, FIELD(f, "reinvocationPolicy"), NULL);
    else
        field_check_enum(e, FIELD(f, "reinvocationPolicy"), json_get(spec, "reinvocationPolicy"), again);
}

const struct kind kind_mutating_policy = {
    .group = "admissionregistration.k8s.io",
    .resource = "mutatingadmissionpolicies",
    .flags = KIND_GENERATION | KIND_CONDITIONAL,
    .set_defaults = policy_default,
    .validate = validate,
};

static void validate_binding(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    struct str policy = json_path_str(w->object, "spec.policyName");
    policy_binding_validate(w);
    if (policy.n)
        field_check_name(&w->errors, FIELD(f, "policyName"), policy, names_dns1123_subdomain);
    check_operations(&w->errors, FIELD(f, "matchResources"), json_path(w->object, "spec.matchResources"));
}

const struct kind kind_mutating_binding = {
    .group = "admissionregistration.k8s.io",
    .resource = "mutatingadmissionpolicybindings",
    .flags = KIND_GENERATION | KIND_CONDITIONAL,
    .set_defaults = policy_binding_default,
    .validate = validate_binding,
};
