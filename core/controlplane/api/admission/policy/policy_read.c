/* Policies and bindings from the store, their expressions compiled. */
#include "controlplane/api/admission/policy/policy.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/server.h"
#include "lib/base/str_buffer.h"

static int compile(struct arena *a, const struct match_env *x, struct str source,
                   const struct cel_type *want, struct policy_program *ret)
{
    struct cel_program *program = NULL;
    struct cel_problem problem = {0};
    struct err err = {0};
    ret->source = source;
    int rc = cel_compile(a, &x->env, source, want, &program, &problem, &err);
    ret->program = rc == 0 ? program : NULL;
    if (rc < 0)
        ret->problem = arena_strdup(a, err.text);
    return rc == -E_NOMEM || a->failed ? -E_NOMEM : 0;
}

static int read_mutations(struct arena *a, struct policy *p, const struct match_env *x)
{
    int rc = 0;
    for (const struct json *m = json_first(json_get(p->spec, "mutations")); m && rc == 0; m = m->next) {
        struct policy_mutation *v = &p->mutations[p->mutation_count++];
        v->is_json_patch = cstr_eq(json_path_cstr(m, "patchType"), "JSONPatch");
        rc = v->is_json_patch ? compile(a, x, json_path_str(m, "jsonPatch.expression"),
                                        &cel_patch_operations, &v->make)
                              : compile(a, x, json_path_str(m, "applyConfiguration.expression"),
                                        &cel_patch_object, &v->make);
    }
    return rc;
}

static int read_annotations(struct arena *a, struct policy *p, const struct match_env *x)
{
    const struct json *list = json_get(p->spec, "auditAnnotations");
    p->annotations = arena_zalloc(a, (json_count(list) + 1) * sizeof *p->annotations);
    int rc = p->annotations ? 0 : -E_NOMEM;
    for (const struct json *m = json_first(list); m && rc == 0; m = m->next) {
        struct policy_program *v = &p->annotations[p->annotation_count++];
        v->name = str_of(arena_printf(a, "%s/%s", p->name, json_path_cstr(m, "key")));
        rc = compile(a, x, json_path_str(m, "valueExpression"), NULL, v);
    }
    return rc;
}

int policy_read(struct arena *a, const struct json *object, struct policy *p)
{
    const struct json *spec = json_get(object, "spec"), *m;
    const struct json *variables = json_get(spec, "variables"), *checks = json_get(spec, "validations");
    *p = (struct policy){.name = json_path_cstr(object, "metadata.name"),
                         .spec = spec,
                         .ignores_failure = cstr_eq(json_path_cstr(spec, "failurePolicy"), "Ignore")};
    if (!json_absent(json_get(spec, "paramKind")))
        p->param_kind = json_get(spec, "paramKind");
    p->variables = arena_zalloc(a, (json_count(variables) + 1) * sizeof *p->variables);
    p->validations = arena_zalloc(a, (json_count(checks) + 1) * sizeof *p->validations);
    if (json_get(spec, "mutations")) {
        p->reinvoked = cstr_eq(json_path_cstr(spec, "reinvocationPolicy"), "IfNeeded");
        p->mutations = arena_zalloc(a, (json_count(json_get(spec, "mutations")) + 1) * sizeof *p->mutations);
        if (!p->mutations)
            return -E_NOMEM;
    }
    if (!p->variables || !p->validations)
        return -E_NOMEM;
    struct match_env *x = arena_zalloc(a, sizeof *x); /* programs point to its types */
    if (!x || match_env_init(x, a, p->param_kind != NULL, json_count(variables)) < 0)
        return -E_NOMEM;
    x->env.patches = p->mutations != NULL;
    int rc = match_conditions_read(a, json_get(spec, "matchConditions"),
                                   p->param_kind ? SCOPE__COUNT : SCOPE_PLAIN, &p->conditions);
    for (m = json_first(variables); m && rc == 0; m = m->next) {
        struct policy_program *v = &p->variables[p->variable_count++];
        v->name = json_path_str(m, "name");
        rc = compile(a, x, json_path_str(m, "expression"), NULL, v);
        match_env_add(x, v->name, v->program);
    }
    for (m = json_first(checks); m && rc == 0; m = m->next) {
        struct policy_validation *v = &p->validations[p->validation_count++];
        v->message = json_path_str(m, "message");
        v->reason = json_path_str(m, "reason");
        rc = compile(a, x, json_path_str(m, "expression"), NULL, &v->check);
        if (rc == 0 && json_path_str(m, "messageExpression").n)
            rc = compile(a, x, json_path_str(m, "messageExpression"), NULL, &v->message_of);
    }
    rc = rc ? rc : read_annotations(a, p, x);
    return rc ? rc : read_mutations(a, p, x);
}

struct reading {
    struct hook_index *x;
    struct json *list;
    int rc;
};

static bool collect(void *ctx, struct store_value *v)
{
    struct reading *r = ctx;
    struct json *o = NULL;
    r->rc = json_parse(&r->x->arena, store_value_bytes(v), &json_options_trusted, &o, NULL);
    if (r->rc == 0 && !json_append(&r->x->arena, r->list, o))
        r->rc = -E_NOMEM;
    return r->rc == 0;
}

static int add_bindings(struct arena *a, struct policy *p, const struct json *bindings)
{
    p->bindings = arena_zalloc(a, (json_count(bindings) + 1) * sizeof *p->bindings);
    if (!p->bindings)
        return -E_NOMEM;
    for (const struct json *b = json_first(bindings); b; b = b->next)
        if (str_is(json_path_str(b, "spec.policyName"), p->name))
            p->bindings[p->binding_count++] = (struct policy_binding){
                json_path_cstr(b, "metadata.name"), json_get(b, "spec")};
    return 0;
}

/* Those that have a binding. */
static int read_all(struct api *api, struct hook_index *x, const char *resource, struct policy **ret,
                    size_t *ret_count)
{
    struct arena *a = &x->arena;
    struct store_snapshot *snap;
    struct json *policies = json_new(a, JSON_ARRAY), *bindings = json_new(a, JSON_ARRAY);
    struct reading r = {x, policies, 0}, b = {x, bindings, 0};
    char key[4][100];
    static const char *const ends[] = {"ies/", "ies0", "ybindings/", "ybindings0"};
    for (size_t i = 0; i < 4; i++)
        STR_MUST_FORMAT(key[i], sizeof key[i], "/admissionregistration.k8s.io/%s%s", resource, ends[i]);
    if (!policies || !bindings || store_snapshot_take(api->store, &snap) < 0)
        return -E_NOMEM;
    store_snapshot_range(snap, str_of(key[0]), str_of(key[1]), collect, &r);
    store_snapshot_range(snap, str_of(key[2]), str_of(key[3]), collect, &b);
    store_snapshot_release(snap);
    int rc = r.rc ? r.rc : b.rc;
    *ret = arena_zalloc(a, (json_count(policies) + 1) * sizeof **ret);
    if (!*ret)
        return -E_NOMEM;
    for (const struct json *o = json_first(policies); o && rc == 0; o = o->next) {
        struct policy *p = &(*ret)[*ret_count];
        rc = policy_read(a, o, p);
        rc = rc ? rc : add_bindings(a, p, bindings);
        *ret_count += rc == 0 && p->binding_count;
    }
    return rc;
}

int policies_read(struct api *api, struct hook_index *x)
{
    int rc = 0;
    if (api_plugin_is_on(api, PLUGIN_MUTATING_POLICY))
        rc = read_all(api, x, "mutatingadmissionpolic", &x->mutating_policies,
                      &x->mutating_policy_count);
    if (rc == 0 && api_plugin_is_on(api, PLUGIN_VALIDATING_POLICY))
        rc = read_all(api, x, "validatingadmissionpolic", &x->policies, &x->policy_count);
    return rc;
}
