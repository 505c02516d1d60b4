/* Rules of schemas: compiled on first use, evaluated with each object. See rules.h. */
#include "controlplane/api/crd/rules.h"

#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/crd/schema_check.h"
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

enum { SELF, OLD_SELF, DEPTH = 200, SCRATCH = 64 * 1024 * 1024 };

struct crd_rule {
    struct str rule, message, reason, field_path;
    struct cel_program *program, *message_program; /* NULL: none, or it did not compile */
    bool transition, optional_old;
};

struct crd_rules {
    struct arena *arena;
    const struct json *source;
    bool compiled;
    const struct cel_type *value_type;
    struct crd_rule at[];
};

void crd_rule_env_make(struct crd_rule_env *x, const struct cel_type *type, bool optional)
{
    x->optional = (struct cel_type){.kind = CEL_T_OPTIONAL, .element = type};
    x->variables[SELF] = (struct cel_variable){"self", type};
    x->variables[OLD_SELF] = (struct cel_variable){"oldSelf", optional ? &x->optional : type};
    x->env = (struct cel_env){.variables = x->variables, .variable_count = 2};
}

struct crd_rules *crd_rules_new(struct arena *a, const struct json *schema)
{
    const struct json *list = json_get(schema, "x-kubernetes-validations");
    struct crd_rules *rules =
        json_count(list) ? arena_zalloc(a, sizeof *rules + json_count(list) * sizeof rules->at[0]) : NULL;
    if (rules) {
        rules->arena = a;
        rules->source = list;
    }
    return rules;
}

static struct str field_of(struct arena *a, const struct json *schema, struct str path)
{
    CLEANUP_BUF struct buf field;
    buf_init(&field, LIMIT_OBJECT_BYTES);
    if (!path.n || schema_find(a, schema, path, true, &field, &schema))
        return STR("");
    a->failed |= field.failed;
    return arena_str(a, buf_str(&field));
}

static int compile(const struct crd_node *n)
{
    struct arena *a = n->rules->arena;
    struct crd_rule *r = n->rules->at;
    if (cel_type_of_schema(a, n->schema, "object", n->root || n->embedded, &n->rules->value_type) < 0)
        return -E_NOMEM;
    for (const struct json *m = json_first(n->rules->source); m; m = m->next, r++) {
        r->rule = str_trim(json_path_str(m, "rule"));
        r->message = str_trim(json_path_str(m, "message"));
        r->reason = json_path_str(m, "reason");
        r->field_path = field_of(a, n->schema, json_path_str(m, "fieldPath"));
        r->optional_old = json_path_bool(m, "optionalOldSelf", false);
        struct crd_rule_env *x = arena_zalloc(a, sizeof *x);
        struct str text = json_path_str(m, "messageExpression");
        if (!x)
            return -E_NOMEM;
        if (!n->rules->value_type) /* expressions cannot see the schema */
            continue;
        crd_rule_env_make(x, n->rules->value_type, r->optional_old);
        int rc = cel_compile(a, &x->env, r->rule, &cel_bool, &r->program, NULL, NULL);
        if (rc == 0 && text.n)
            rc = cel_compile(a, &x->env, text, &cel_string, &r->message_program, NULL, NULL);
        if (rc == -E_NOMEM)
            return rc;
        r->transition = r->program && cel_program_uses(r->program, OLD_SELF);
    }
    n->rules->compiled = true;
    return 0;
}

/* ---- with each object ---- */

struct running {
    const struct zone_files *zones;
    struct field_errors *e;
    struct arena *scratch;
    uint64_t left; /* of the object's budget */
    bool stopped;
    struct running *unchanged; /* for unchanged values, with a budget of their own */
};

static void walk(struct running *x, const struct crd_node *n, const struct field *path,
                 const struct json *value, const struct json *old, bool unchanged, unsigned depth);

static const char *type_word(const struct crd_node *n)
{
    static const char *const words[] = {"",       "object",  "array",   "string", "integer",
                                        "number", "boolean", ""};
    return words[n->type];
}

static void complain(struct running *x, const struct crd_rule *r, const struct field *path,
                     const struct json *value, const char *detail)
{
    const struct field *at = r->field_path.n ? FIELD(path, r->field_path.p) : path;
    const bool shown = value->type != JSON_OBJECT && value->type != JSON_ARRAY,
               duplicate = str_is(r->reason, "FieldValueDuplicate");
    if (str_is(r->reason, "FieldValueRequired"))
        field_required(x->e, at, detail);
    else if (str_is(r->reason, "FieldValueForbidden"))
        field_forbidden(x->e, at, detail);
    else if (duplicate && shown)
        field_duplicate_json(x->e, at, value);
    else if (duplicate)
        field_add(x->e, at, "FieldValueDuplicate", "Duplicate value");
    else if (shown)
        field_invalid(x->e, at, value, detail);
    else
        field_add(x->e, at, "FieldValueInvalid", arena_printf(x->e->arena, "Invalid value: %s", detail));
}

/* What a rule says when it does not hold. */
static const char *message_of(struct running *x, const struct crd_rule *r, struct cel_run *run)
{
    struct cel_value said;
    struct err err = {0};
    run->limit = x->left;
    if (r->message_program && cel_eval(r->message_program, run, &said, &err) == 0 &&
        said.kind == CEL_STRING) {
        struct str text = str_trim(said.string);
        if (text.n && str_find_byte(text, '\n') < 0)
            return arena_printf(x->e->arena, STR_FMT, STR_ARG(text));
    }
    if (r->message.n)
        return arena_printf(x->e->arena, STR_FMT, STR_ARG(r->message));
    return arena_printf(x->e->arena, "failed rule: " STR_FMT, STR_ARG(r->rule));
}

static void fail(struct running *x, const struct crd_node *n, const struct crd_rule *r,
                 const struct field *path, int rc, const struct err *err)
{
    struct str shown = r->message.n ? r->message : r->rule;
    const char *why =
        rc == -E_LIMIT
            ? arena_printf(x->e->arena, "call cost exceeds limit for rule: " STR_FMT, STR_ARG(shown))
        : str_starts(str_of(err->text), STR("no such overload"))
            ? arena_printf(x->e->arena,
                           "'%s': call arguments did not match a supported operator, function or "
                           "macro signature for rule: " STR_FMT,
                           err->text, STR_ARG(shown))
            : arena_printf(x->e->arena, "%s evaluating rule: " STR_FMT, err->text, STR_ARG(shown));
    field_invalid_str(x->e, path, str_of(type_word(n)), why ? why : "");
}

static void run_rule(struct running *x, const struct crd_node *n, const struct crd_rule *r,
                     const struct field *path, const struct json *value, const struct json *old)
{
    struct cel_value values[2] = {{0}, {.kind = CEL_UNSET}}, before, result;
    struct cel_run run = {
        .arena = x->scratch, .variables = values, .zones = x->zones, .limit = CEL_LIMIT_CALL};
    struct err err = {0};
    int rc = cel_from_json(&run, value, n->rules->value_type, &values[SELF], &err);
    if (rc == 0 && old)
        rc = cel_from_json(&run, old, n->rules->value_type, &before, &err);
    if (rc == 0 && old && !r->optional_old)
        values[OLD_SELF] = before;
    if (r->optional_old)
        values[OLD_SELF] =
            (struct cel_value){.kind = CEL_OPTIONAL, .content = rc == 0 && old ? &before : NULL};
    if (rc == 0)
        rc = cel_eval(r->program, &run, &result, &err);
    if (run.cost > x->left) {
        field_invalid_str(x->e, path, str_of(type_word(n)),
                          "validation failed due to running out of cost budget, no further validation rules "
                          "will be run");
        x->stopped = true;
        return;
    }
    x->left -= run.cost;
    if (rc < 0) {
        fail(x, n, r, path, rc, &err);
        x->stopped = rc == -E_LIMIT;
        return;
    }
    if (result.kind == CEL_BOOL && result.boolean)
        return;
    const char *text = message_of(x, r, &run);
    complain(x, r, path, value, text ? text : "");
}

static void run_rules(struct running *x, const struct crd_node *n, const struct field *path,
                      const struct json *value, const struct json *old, bool unchanged)
{
    if (!n->rules->compiled && compile(n) < 0) {
        x->e->arena->failed = x->stopped = true;
        return;
    }
    for (size_t i = 0; i < json_count(n->rules->source) && !x->stopped; i++) {
        const struct crd_rule *r = &n->rules->at[i];
        struct running *into = unchanged && !r->transition ? x->unchanged : x;
        if (!r->program || (r->transition && !old && !r->optional_old) || into->stopped)
            continue;
        arena_clear(x->scratch);
        run_rule(into, n, r, path, value, old);
    }
}

static void walk_below(struct running *x, const struct crd_node *n, const struct field *path,
                       const struct json *value, const struct json *old, bool unchanged, unsigned depth)
{
    int64_t i = 0;
    if (json_is(value, JSON_OBJECT)) {
        CLEANUP_JSON_INDEX struct json_index before = json_index_of(old);
        for (const struct json *m = json_first(value); m && !x->stopped; m = m->next) {
            const struct crd_node *child = crd_node_property(n, m->key);
            const struct json *was = json_index_get(&before, m->key);
            if (child && child->has_rules)
                walk(x, child, FIELD(path, m->key.p), m, was, unchanged, depth + 1);
            else if (!child && n->additional && n->additional->has_rules)
                walk(x, n->additional, FIELD_KEY(path, m->key), m, was, unchanged, depth + 1);
        }
    } else if (json_is(value, JSON_ARRAY) && n->items && n->items->has_rules) {
        CLEANUP_LIST_INDEX struct list_index before = list_index_of(n->list_keys ? old : NULL, n->list_keys);
        for (const struct json *m = json_first(value); m && !x->stopped; m = m->next, i++)
            walk(x, n->items, FIELD_AT(path, i), m, list_index_find(&before, m), unchanged, depth + 1);
    }
}

static void walk(struct running *x, const struct crd_node *n, const struct field *path,
                 const struct json *value, const struct json *old, bool unchanged, unsigned depth)
{
    if (depth > DEPTH || value->type == JSON_NULL)
        return;
    if (old && old->type == JSON_NULL)
        old = NULL;
    if (!unchanged && (n->rules || n->items))
        unchanged = crd_unchanged(n, value, old);
    if (n->rules)
        run_rules(x, n, path, value, old, unchanged);
    walk_below(x, n, path, value, old, unchanged, depth);
}

void crd_rules_run(struct field_errors *e, struct field_errors *unchanged, const struct zone_files *zones,
                   const struct crd_node *n, const struct field *path, const struct json *value,
                   const struct json *old)
{
    struct arena scratch CLEANUP_ARENA;
    struct running x = {.zones = zones, .e = e, .scratch = &scratch, .left = CEL_LIMIT_OBJECT};
    struct running second = x;
    second.e = unchanged;
    x.unchanged = &second;
    arena_init(&scratch, SCRATCH);
    if (n->has_rules)
        walk(&x, n, path, value, old, false, 0);
}
