/*
 * What mutations are made of: `Object{spec: Object.spec{replicas: 3}}`, an apply configuration whose
 * types are named after the places they belong in, and `JSONPatch{op: "add", path: ..., value: ...}`
 * (apiserver/pkg/cel/mutation). As values both are maps.
 */
#include "kube/cel/cel_int.h"

static const struct cel_field operation_fields[] = {
    {{"from", 4}, &cel_string},
    {{"op", 2}, &cel_string},
    {{"path", 4}, &cel_string},
    {{"value", 5}, &cel_dyn},
};
static const struct cel_type operation = {.kind = CEL_T_OBJECT,
                                          .name = "JSONPatch",
                                          .fields = operation_fields,
                                          .field_count =
                                              sizeof operation_fields / sizeof operation_fields[0]};
const struct cel_type cel_patch_operations = {.kind = CEL_T_LIST, .element = &operation};
const struct cel_type cel_patch_object = {.kind = CEL_T_OBJECT, .name = "Object"};

/* The place that a type, or the elements of a list of it, belong in; NULL: any. */
static const char *place_of(const struct cel_type *t)
{
    while (t && (t->kind == CEL_T_LIST || t->kind == CEL_T_OPTIONAL))
        t = t->element;
    return t && t->kind == CEL_T_OBJECT && t->name && str_starts(str_of(t->name), STR("Object"))
               ? t->name
               : NULL;
}

static void check_place(struct cel_checker *c, const struct cel_expr *e, struct str field,
                        const struct cel_expr *value)
{
    const char *place = place_of(value->type);
    const char *wanted = arena_printf(c->arena, STR_FMT "." STR_FMT, STR_ARG(e->name), STR_ARG(field));
    if (!wanted)
        c->oom = true;
    else if (place && !cstr_eq(place, wanted))
        cel_report_add(c->report, value->at,
                       "unexpected type name \"%s\", expected \"%s\", which matches field name path "
                       "from root Object type",
                       place, wanted);
}

static void check_operation(struct cel_checker *c, struct str field, const struct cel_expr *value)
{
    const struct cel_field *f = cel_type_field(&operation, field);
    if (!f)
        cel_report_add(c->report, value->at, "undefined field '" STR_FMT "'", STR_ARG(field));
    else if (!cel_assignable(c, f->type, value->type))
        cel_report_add(c->report, value->at,
                       "expected type of field '" STR_FMT "' is 'string' but provided type is '%s'",
                       STR_ARG(field), cel_type_name(value->type));
}

const struct cel_type *cel_patch_type(struct cel_checker *c, struct cel_expr *e)
{
    struct cel_type *t;
    bool is_operation = str_is(e->name, operation.name);
    if (!is_operation && !str_is(e->name, "Object") && !str_starts(e->name, STR("Object.")))
        return NULL;
    for (uint32_t i = 0; i + 1 < e->count; i += 2) {
        struct str field = e->args[i]->literal.string;
        cel_check(c, e->args[i]);
        cel_check(c, e->args[i + 1]);
        if (is_operation)
            check_operation(c, field, e->args[i + 1]);
        else
            check_place(c, e, field, e->args[i + 1]);
    }
    if (is_operation)
        return &operation;
    if (!(t = arena_zalloc(c->arena, sizeof *t))) {
        c->oom = true;
        return &cel_error_type;
    }
    *t = (struct cel_type){.kind = CEL_T_OBJECT, .name = e->name.p};
    return t;
}

/* A key as a step of a JSON Pointer (RFC 6901). */
static int escape_key(struct cel_call *call, const struct cel_value *args, unsigned count,
                      struct cel_value *ret)
{
    struct buf out CLEANUP_BUF;
    struct str key = args[0].string;
    (void)count;
    buf_init(&out, CEL_TEXT_BYTES);
    for (size_t i = 0; i < key.n; i++)
        if (key.p[i] == '~' || key.p[i] == '/')
            buf_puts(&out, key.p[i] == '~' ? "~0" : "~1");
        else
            buf_putc(&out, key.p[i]);
    struct str made = arena_str(call->run->arena, buf_str(&out));
    if (out.failed || !made.p)
        return -E_NOMEM;
    *ret = cel_of_str(made);
    return 0;
}

const struct cel_function cel_functions_patch[] = {
    {"jsonpatch.escapeKey", false, "s>s", escape_key, COST_TEXT},
    {0},
};
