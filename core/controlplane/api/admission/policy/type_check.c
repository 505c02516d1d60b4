/* See type_check.h. */
#include "controlplane/api/admission/policy/type_check.h"

#include "controlplane/api/admission/policy/policy.h"
#include "controlplane/api/crd/crd.h"
#include "lib/base/limits.h"

static const char *const members[] = {"expression", "messageExpression"};
enum { MEMBERS = sizeof members / sizeof members[0] };

struct resource_name {
    struct str group, version, plural;
};

struct type_check {
    struct api *api;
    struct arena *arena;
    const struct json *spec;
    struct resource_name kinds[TYPE_CHECK_KINDS]; /* sorted */
    size_t kind_count, next_kind, lookups, warning_bytes;
    const char *warnings[]; /* for each member of each validation; NULL: none */
};

/* ---- which kinds ---- */

/* NULL: it is not served. The caller releases *ret_crd, which may be NULL. */
static const struct schema_resource *resolve(struct api *api, struct resource_name name,
                                             struct crd **ret_crd)
{
    const struct schema_resource *built_in =
        schema_resource_find(name.group, name.version, name.plural);
    *ret_crd = built_in ? NULL : crd_get(api, name.group, name.plural);
    const struct crd_version *v = *ret_crd ? crd_version_find(*ret_crd, name.version) : NULL;
    return v && v->served ? v->main : built_in;
}

static int compare_names(struct resource_name x, struct resource_name y)
{
    int order = str_cmp(x.group, y.group);
    order = order ? order : str_cmp(x.version, y.version);
    return order ? order : str_cmp(x.plural, y.plural);
}

static void add_kind(struct type_check *t, struct resource_name name)
{
    struct crd *crd = NULL;
    const bool served = str_find_byte(name.plural, '/') < 0 && resolve(t->api, name, &crd);
    size_t i = 0;
    crd_unref(crd);
    while (i < t->kind_count && compare_names(t->kinds[i], name) < 0)
        i++;
    if (!served || (i < t->kind_count && compare_names(t->kinds[i], name) == 0))
        return;
    memmove(t->kinds + i + 1, t->kinds + i, (t->kind_count++ - i) * sizeof name);
    t->kinds[i] = name;
}

static void add_rule(struct type_check *t, const struct json *rule)
{
    for (const struct json *g = json_first(json_get(rule, "apiGroups")); g; g = g->next)
        for (const struct json *v = json_first(json_get(rule, "apiVersions")); v; v = v->next)
            for (const struct json *r = json_first(json_get(rule, "resources")); r; r = r->next) {
                if (t->kind_count == TYPE_CHECK_KINDS || t->lookups++ >= TYPE_CHECK_LOOKUPS)
                    return;
                add_kind(t, (struct resource_name){json_str(g), json_str(v), json_str(r)});
            }
}

struct type_check *type_check_new(struct api *api, struct arena *a, const struct json *spec)
{
    const size_t count = (size_t)json_count(json_get(spec, "validations")) * MEMBERS;
    struct type_check *t = arena_zalloc(a, sizeof *t + count * sizeof t->warnings[0]);
    if (!t)
        return NULL;
    t->api = api;
    t->arena = a;
    t->spec = spec;
    for (struct json *r = json_first(json_path(spec, "matchConstraints.resourceRules")); r;
         r = r->next)
        add_rule(t, r);
    return t;
}

/* ---- their types ---- */

/* A CRD's own rules see only the names in the metadata, but a policy sees all of it. */
static int with_object_meta(struct arena *a, const struct cel_type *root,
                            const struct cel_type **ret)
{
    const struct schema_type *meta =
        schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));
    struct cel_type *copy = arena_alloc(a, sizeof *copy);
    struct cel_field *fields = arena_alloc(a, (root->field_count + 1) * sizeof *fields);
    if (!copy || !fields)
        return -E_NOMEM;
    for (size_t i = 0; i < root->field_count; i++) {
        fields[i] = root->fields[i];
        if (str_is(fields[i].name, "metadata") && cel_type_of_kind(a, meta, &fields[i].type) < 0)
            return -E_NOMEM;
    }
    *copy = *root;
    copy->fields = fields;
    *ret = copy;
    return 0;
}

/* Leaves *type alone if the resource is NULL or has no schema. name: for a custom resource's. */
static int set_type(struct arena *a, const struct schema_resource *resource, const char *name,
                    const struct cel_type **type)
{
    const struct crd_version *custom = resource ? crd_of(resource) : NULL;
    const struct cel_type *root;
    if (!custom)
        return resource && schema_resource_type(resource)
                   ? cel_type_of_kind(a, schema_resource_type(resource), type)
                   : 0;
    const struct json *v = json_first(crd_read_versions(custom->crd, a));
    while (v && !str_is(json_path_str(v, "name"), custom->name))
        v = v->next;
    const int rc = cel_type_of_schema(a, json_path(v, CRD_SCHEMA_PATH), name, true, &root);
    return rc < 0 || !root ? rc : with_object_meta(a, root, type);
}

/* ---- expressions ---- */

/* NULL: *ret_problem says why, unless the arena has failed. */
static const struct cel_program *compile(struct arena *a, const struct match_env *x,
                                         struct str source, struct str *ret_problem)
{
    struct cel_program *program = NULL;
    struct cel_problem problem = {0};
    struct err err = {0};
    a->failed |= cel_compile(a, &x->env, source, NULL, &program, &problem, &err) == -E_NOMEM;
    *ret_problem = problem.text;
    return program;
}

static void warn(struct type_check *t, size_t index, const struct schema_resource *resource,
                 struct str problem)
{
    const char *before = t->warnings[index];
    if (t->warning_bytes > TYPE_CHECK_WARNING_BYTES)
        return;
    t->warning_bytes += problem.n;
    if (t->warning_bytes > TYPE_CHECK_WARNING_BYTES)
        problem = STR("too many type errors; this one and further ones are not shown");
    t->warnings[index] = arena_printf(
        t->arena, "%s%s%s/%s, Kind=%s: " STR_FMT "\n", before ? before : "", before ? "\n" : "",
        schema_resource_group(resource), schema_resource_version(resource),
        schema_resource_kind(resource), STR_ARG(problem));
}

static int check_kind(struct type_check *t, struct arena *a, const struct schema_resource *resource)
{
    const struct json *variables = json_get(t->spec, "variables");
    const struct json *param_kind = json_get(t->spec, "paramKind");
    const bool has_params = !json_absent(param_kind);
    const struct schema_resource *params =
        has_params ? policy_param_resource(t->api, a, param_kind) : NULL;
    struct match_env x;
    struct str problem;
    size_t index = 0;
    if (match_env_init(&x, a, has_params, json_count(variables)) < 0 ||
        set_type(a, params, "params", &x.at[SCOPE_PARAMS].type) < 0 ||
        set_type(a, resource, schema_resource_kind(resource), &x.at[SCOPE_OBJECT].type) < 0)
        return -E_NOMEM;
    x.at[SCOPE_OLD].type = x.at[SCOPE_OBJECT].type;
    for (const struct json *v = json_first(variables); v; v = v->next)
        match_env_add(&x, json_path_str(v, "name"),
                      compile(a, &x, json_path_str(v, "expression"), &problem));
    for (const struct json *v = json_first(json_get(t->spec, "validations")); v; v = v->next)
        for (size_t i = 0; i < MEMBERS; i++, index++) {
            const struct str source = json_path_str(v, members[i]);
            if (source.n && !compile(a, &x, source, &problem) && problem.n)
                warn(t, index, resource, problem);
        }
    return a->failed ? -E_NOMEM : 0;
}

int type_check_step(struct type_check *t)
{
    CLEANUP_ARENA struct arena a;
    struct crd *crd;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (t->next_kind == t->kind_count)
        return 0;
    const struct schema_resource *resource = resolve(t->api, t->kinds[t->next_kind++], &crd);
    const int rc = resource ? check_kind(t, &a, resource) : 0;
    crd_unref(crd);
    return rc < 0 ? rc : 1;
}

struct json *type_check_warnings(const struct type_check *t)
{
    struct arena *a = t->arena;
    struct json *list = json_new(a, JSON_ARRAY);
    const size_t count = (size_t)json_count(json_get(t->spec, "validations")) * MEMBERS;
    for (size_t i = 0; i < count; i++) {
        if (!t->warnings[i])
            continue;
        struct json *warning = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(
            a, warning, "fieldRef",
            arena_printf(a, "spec.validations[%zu].%s", i / MEMBERS, members[i % MEMBERS]));
        json_set_cstr(a, warning, "warning", t->warnings[i]);
    }
    return list;
}
