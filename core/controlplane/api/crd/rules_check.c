/*
 * Rules of schemas when their definition is written. A rule is refused when it does not compile, and
 * when it might cost more than the API server spends on one object (see cel/cost.h).
 */
#include "controlplane/api/crd/rules.h"
#include "controlplane/api/crd/schema_check.h"

#include "kube/cel/cost.h"

enum { OLD_SELF = 1, SCRATCH = 64 * 1024 * 1024, REQUEST_BYTES = 3 * 1024 * 1024 };

struct checking {
    struct field_errors *e;
    const struct field *path; /* x-kubernetes-validations[i] */
    const struct json *rule;
    struct crd_rule_env env;
    struct arena *scratch;
    struct crd_costs *costs;
};

/* ---- form ---- */

static bool has_line_break(struct str s)
{
    return str_find_byte(s, '\n') >= 0 || str_find_byte(s, '\r') >= 0;
}

static void check_message(struct field_errors *e, const struct field *path, const struct json *r)
{
    struct str message = json_path_str(r, "message"), rule = str_trim(json_path_str(r, "rule"));
    if (!rule.n)
        field_required(e, FIELD(path, "rule"), "rule is not specified");
    else if (message.n && !str_trim(message).n)
        field_invalid_str(e, FIELD(path, "message"), message,
                          "message must be non-empty if specified");
    else if (has_line_break(str_trim(message)))
        field_invalid_str(e, FIELD(path, "message"), message,
                          "message must not contain line breaks");
    else if (has_line_break(rule) && !message.n)
        field_required(e, FIELD(path, "message"),
                       "message must be specified if rule contains line breaks");
    struct str expression = json_path_str(r, "messageExpression");
    if (expression.n && !str_trim(expression).n)
        field_required(e, FIELD(path, "messageExpression"),
                       "messageExpression must be non-empty if specified");
}

static void check_field_path(struct field_errors *e, const struct field *path, struct str at,
                             const struct json *schema)
{
    const struct json *found;
    const struct field *f = FIELD(path, "fieldPath");
    const char *wrong = schema_find(e->arena, schema, at, true, NULL, &found);
    if (!str_trim(at).n)
        field_invalid_str(e, f, at, "must be non-empty if specified");
    if (has_line_break(at))
        field_invalid_str(e, f, at, "must not contain line breaks");
    if (wrong)
        field_invalid_str(e, f, at, "must be a valid path");
}

void crd_rules_check(struct field_errors *e, const struct field *path, const struct json *schema)
{
    static const char *const reasons[] = {"FieldValueDuplicate", "FieldValueForbidden",
                                          "FieldValueInvalid", "FieldValueRequired", NULL};
    const struct json *list = json_get(schema, "x-kubernetes-validations");
    int64_t i = 0;
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        const struct field *at = FIELD_AT(FIELD(path, "x-kubernetes-validations"), i);
        check_message(e, at, m);
        if (json_get(m, "reason"))
            field_check_enum(e, FIELD(at, "reason"), json_get(m, "reason"), reasons);
        if (json_path_str(m, "fieldPath").n)
            check_field_path(e, at, json_path_str(m, "fieldPath"), schema);
    }
}

/* ---- cost ---- */

/* The dearest first; what is less than a hundredth of the limit is not worth a word. */
static void count_cost(struct checking *c, const char *member, uint64_t cost)
{
    struct crd_costs *all = c->costs;
    if (__builtin_add_overflow(all->total, cost, &all->total))
        all->total = UINT64_MAX;
    if (cost < CEL_ESTIMATE_OBJECT / 100)
        return;
    size_t last = sizeof all->most / sizeof all->most[0], at = 0;
    while (at < last && all->most[at].path && all->most[at].cost >= cost)
        at++;
    if (at == last)
        return;
    memmove(&all->most[at + 1], &all->most[at], (last - at - 1) * sizeof all->most[0]);
    all->most[at].cost = cost;
    all->most[at].path = field_text(c->e->arena, FIELD(c->path, member));
}

static void check_cost(struct checking *c, const char *member, const char *what, uint64_t cost)
{
    struct buf words CLEANUP_BUF;
    buf_init(&words, 2000);
    cel_cost_complain(&words, what, cost, CEL_ESTIMATE_RULE);
    if (buf_len(&words))
        field_forbidden(c->e, FIELD(c->path, member),
                        arena_strdup(c->e->arena, buf_cstr(&words)));
    count_cost(c, member, cost);
}

void crd_rules_check_total(struct field_errors *e, const struct field *path,
                           const struct crd_costs *costs)
{
    struct buf words CLEANUP_BUF;
    buf_init(&words, 2000);
    cel_cost_complain(&words,
                      "x-kubernetes-validations estimated rule cost total for entire "
                      "OpenAPIv3 schema",
                      costs->total, CEL_ESTIMATE_OBJECT);
    if (!buf_len(&words))
        return;
    for (size_t i = 0; i < sizeof costs->most / sizeof costs->most[0] && costs->most[i].path; i++)
        field_forbidden(e, FIELD(NULL, costs->most[i].path),
                        "contributed to estimated rule cost total exceeding cost limit for entire "
                        "OpenAPIv3 schema");
    field_forbidden(e, path, arena_strdup(e->arena, buf_cstr(&words)));
}

/* ---- expressions ---- */

static struct cel_program *compile(struct checking *c, const char *member,
                                   const struct cel_type *want, const char *prefix,
                                   const char *wrong_type)
{
    struct cel_program *program;
    struct cel_problem problem = {0};
    struct err err = {0};
    const char *why = wrong_type;
    int rc = cel_compile(c->scratch, &c->env.env, json_path_str(c->rule, member), NULL, &program,
                         &problem, &err);
    if (rc == 0 && cel_program_type(program)->kind == want->kind)
        return program;
    if (rc < 0)
        why = problem.text.n ? arena_printf(c->e->arena, "%scompilation failed: " STR_FMT, prefix,
                                            STR_ARG(problem.text))
                             : arena_strdup(c->e->arena, err.text);
    field_invalid(c->e, FIELD(c->path, member), c->rule, why ? why : "");
    return NULL;
}

static void check_old_self(struct checking *c, const struct cel_program *program,
                           const struct field *loose)
{
    if (cel_program_uses(program, OLD_SELF)) {
        if (loose)
            field_invalid(c->e, FIELD(c->path, "rule"), json_get(c->rule, "rule"),
                          arena_printf(c->e->arena,
                                       "oldSelf cannot be used on the uncorrelatable portion of "
                                       "the schema within %s",
                                       field_text(c->e->arena, loose)));
    } else if (json_get(c->rule, "optionalOldSelf")) {
        field_invalid(c->e, FIELD(c->path, "optionalOldSelf"), json_get(c->rule, "optionalOldSelf"),
                      "may not be set if oldSelf is not used in rule");
    }
}

static void check_rule(struct checking *c, uint64_t times, const struct field *loose)
{
    const struct cel_program *rule =
        compile(c, "rule", &cel_bool, "", "cel expression must evaluate to a bool");
    if (!rule)
        return;
    check_cost(c, "rule", "estimated rule cost", cel_cost_times(times, cel_program_cost(rule).max));
    if (json_path_str(c->rule, "messageExpression").n) {
        const struct cel_program *message =
            compile(c, "messageExpression", &cel_string, "messageExpression ",
                    "messageExpression must evaluate to a string");
        if (message)
            check_cost(c, "messageExpression", "estimated messageExpression cost",
                       cel_program_cost(message).max);
    }
    check_old_self(c, rule, loose);
}

void crd_rules_check_expressions(struct field_errors *e, const struct field *path,
                                 const struct json *schema, bool resource, uint64_t times,
                                 const struct field *loose, struct crd_costs *costs)
{
    const struct json *list = json_get(schema, "x-kubernetes-validations");
    const struct cel_type *type;
    struct arena a CLEANUP_ARENA;
    int64_t i = 0;
    arena_init(&a, SCRATCH);
    if (!json_count(list))
        return;
    if (cel_type_of_schema(&a, schema, "object", resource, &type) < 0 || !type) {
        field_add(e, FIELD(path, "x-kubernetes-validations"), "InternalError",
                  "Internal error: the schema is too large for validation rules, or has no type");
        return;
    }
    if (times == CRD_UNBOUNDED) /* as often as a request can hold it, with a comma */
        times = REQUEST_BYTES / (type->min_json_bytes + 1);
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        struct arena scratch CLEANUP_ARENA;
        arena_init(&scratch, SCRATCH);
        struct checking c = {.e = e, .rule = m, .scratch = &scratch, .costs = costs};
        c.path = FIELD_AT(FIELD(path, "x-kubernetes-validations"), i);
        crd_rule_env_make(&c.env, type, json_path_bool(m, "optionalOldSelf", false));
        c.env.env.estimate = true;
        check_rule(&c, times, loose);
    }
}
