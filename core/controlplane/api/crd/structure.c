/*
 * Is a schema structural: does each value have one type, said outside of allOf, anyOf, oneOf and not,
 * so that what is unknown can be pruned (apiextensions-apiserver/pkg/apiserver/schema)? What a
 * schema says within those four only narrows what stands outside.
 */
#include "controlplane/api/crd/schema_check.h"
#include "lib/codec/json_index.h"

enum level { AT_ROOT, AT_FIELD, AT_ITEM };

static const char *const lists[] = {"allOf", "anyOf", "oneOf"};

static bool flag(const struct json *s, const char *name)
{
    return json_path_bool(s, name, false);
}

static void check_pattern(struct field_errors *e, const struct field *path, const struct json *s)
{
    struct arena a CLEANUP_ARENA;
    struct str pattern = json_path_str(s, "pattern");
    struct regex *regex;
    struct err err = {0};
    arena_init(&a, 4 * 1024 * 1024);
    if (!pattern.n || regex_compile(&a, pattern, &regex, &err) == 0)
        return;
    field_invalid_str(e, FIELD(path, "pattern"), pattern,
                      arena_printf(e->arena,
                                   "must be a valid regular expression, but isn't: %s", err.text));
}

/* ---- within allOf and the like ---- */

/* anyOf: integer or string, and nothing else: how int-or-string is written out. */
static bool is_int_or_string(const struct json *s)
{
    const struct json *any = json_get(s, "anyOf"), *first = json_at(any, 0),
                      *second = json_at(any, 1);
    return json_count(any) == 2 && json_count(first) == 1 && json_count(second) == 1 &&
           str_is(json_path_str(first, "type"), "integer") &&
           str_is(json_path_str(second, "type"), "string");
}

static void check_absent(struct field_errors *e, const struct field *path, const struct json *s)
{
    static const struct {
        const char *name, *why;
    } outside[] = {{"type", "empty"},
                   {"additionalProperties", "undefined"},
                   {"default", "undefined"},
                   {"title", "empty"},
                   {"description", "empty"},
                   {"nullable", "false"},
                   {"x-kubernetes-preserve-unknown-fields", "false"},
                   {"x-kubernetes-embedded-resource", "false"},
                   {"x-kubernetes-int-or-string", "false"},
                   {"x-kubernetes-list-map-keys", "empty"},
                   {"x-kubernetes-list-type", "undefined"},
                   {"x-kubernetes-map-type", "undefined"},
                   {"x-kubernetes-validations", "empty"}};
    for (size_t i = 0; i < sizeof outside / sizeof outside[0]; i++)
        if (json_get(s, outside[i].name))
            field_forbidden(e, FIELD(path, outside[i].name),
                            arena_printf(e->arena, "must be %s to be structural", outside[i].why));
    if (json_path(s, "properties.metadata"))
        field_forbidden(e, FIELD_KEY(FIELD(path, "properties"), STR("metadata")),
                        "must not be specified in a nested context");
}

/* Where int-or-string may be spelt as anyOf: in a schema itself, and in the first of its allOf. */
enum spelling { NOWHERE, HERE, HERE_OR_IN_FIRST };

static void check_combined(struct field_errors *e, const struct field *path, const struct json *s,
                           enum spelling spelt, unsigned depth);

static void check_nested(struct field_errors *e, const struct field *path, const struct json *s,
                         enum spelling spelt, unsigned depth)
{
    const struct json *properties = json_get(s, "properties");
    if (!s || depth > SCHEMA_DEPTH)
        return;
    check_combined(e, path, s, spelt, depth);
    check_nested(e, FIELD(path, "items"), json_get(s, "items"), NOWHERE, depth + 1);
    for (const struct json *m = json_first(properties); m; m = m->next)
        check_nested(e, FIELD_KEY(FIELD(path, "properties"), m->key), m, NOWHERE, depth + 1);
    check_absent(e, path, s);
}

static void check_combined(struct field_errors *e, const struct field *path, const struct json *s,
                           enum spelling spelt, unsigned depth)
{
    for (size_t k = 0; k < 3; k++) {
        int64_t i = 0;
        if (k == 1 && spelt != NOWHERE && is_int_or_string(s))
            continue;
        for (const struct json *m = json_first(json_get(s, lists[k])); m; m = m->next, i++)
            check_nested(e, FIELD_AT(FIELD(path, lists[k]), i), m,
                         spelt == HERE_OR_IN_FIRST && k == 0 && i == 0 ? HERE : NOWHERE, depth + 1);
    }
    check_nested(e, FIELD(path, "not"), json_get(s, "not"), NOWHERE, depth + 1);
    check_pattern(e, path, s);
}

/* ---- what they narrow must be there ---- */

static void check_counterpart(struct field_errors *e, const struct field *at,
                              const struct json *outside, const struct field *in,
                              const struct json *nested, unsigned depth);

static void check_counterparts(struct field_errors *e, const struct field *at,
                               const struct json *outside, const struct field *in,
                               const struct json *s, unsigned depth)
{
    check_counterpart(e, at, outside, FIELD(in, "not"), json_get(s, "not"), depth + 1);
    for (size_t k = 0; k < 3; k++) {
        int64_t i = 0;
        for (const struct json *m = json_first(json_get(s, lists[k])); m; m = m->next, i++)
            check_counterpart(e, at, outside, FIELD_AT(FIELD(in, lists[k]), i), m, depth + 1);
    }
}

static void check_counterpart(struct field_errors *e, const struct field *at,
                              const struct json *outside, const struct field *in,
                              const struct json *nested, unsigned depth)
{
    const struct json *properties = json_get(nested, "properties");
    if (!nested || depth > SCHEMA_DEPTH)
        return;
    if (!outside) {
        field_required(e, at,
                       arena_printf(e->arena, "because it is defined in %s",
                                    field_text(e->arena, in)));
        return;
    }
    check_counterparts(e, at, outside, in, nested, depth);
    check_counterpart(e, FIELD(at, "items"), json_get(outside, "items"), FIELD(in, "items"),
                      json_get(nested, "items"), depth + 1);
    CLEANUP_JSON_INDEX struct json_index outer = json_index_of(json_get(outside, "properties"));
    for (const struct json *m = json_first(properties); m; m = m->next)
        check_counterpart(e, FIELD_KEY(FIELD(at, "properties"), m->key),
                          json_index_get(&outer, m->key),
                          FIELD_KEY(FIELD(in, "properties"), m->key), m, depth + 1);
}

/* ---- outside of them ---- */

static void check_type(struct field_errors *e, const struct field *path, const struct json *s,
                       enum level level)
{
    static const char *const missing[] = {"must not be empty at the root",
                                          "must not be empty for specified object fields",
                                          "must not be empty for specified array items"};
    static const char embedded[] = "must be object if x-kubernetes-embedded-resource is true";
    struct str type = json_path_str(s, "type");
    const struct field *at = FIELD(path, "type");
    if (flag(s, "x-kubernetes-embedded-resource") && !type.n)
        field_required(e, at, embedded);
    else if (flag(s, "x-kubernetes-embedded-resource") && !str_is(type, "object"))
        field_invalid_str(e, at, type, embedded);
    else if (!type.n && !flag(s, "x-kubernetes-int-or-string") &&
             !flag(s, "x-kubernetes-preserve-unknown-fields"))
        field_required(e, at, missing[level]);
    if (level == AT_ROOT && type.n && !str_is(type, "object"))
        field_invalid_str(e, at, type, "must be object at the root");
}

static void check_extensions(struct field_errors *e, const struct field *path, const struct json *s)
{
    static const char *const others[] = {"x-kubernetes-preserve-unknown-fields",
                                         "x-kubernetes-embedded-resource"};
    for (size_t i = 0; i < 2; i++)
        if (flag(s, "x-kubernetes-int-or-string") && flag(s, others[i]))
            field_invalid(e, FIELD(path, others[i]), json_get(s, others[i]),
                          "must be false if x-kubernetes-int-or-string is true");
    if (!flag(s, "x-kubernetes-embedded-resource"))
        return;
    if (json_get(s, "additionalProperties"))
        field_forbidden(e, FIELD(path, "additionalProperties"),
                        "must not be used if x-kubernetes-embedded-resource is set");
    if (!flag(s, "x-kubernetes-preserve-unknown-fields") && !json_count(json_get(s, "properties")))
        field_required(e, FIELD(path, "properties"),
                       "must not be empty if x-kubernetes-embedded-resource is true without "
                       "x-kubernetes-preserve-unknown-fields");
}

/* At the root a schema may say what names look like, and nothing else. */
static bool says_names_only(const struct json *meta)
{
    static const char *const fine[] = {"type", "default", "properties"};
    for (const struct json *m = json_first(json_get(meta, "properties")); m; m = m->next)
        if (!str_is(m->key, "name") && !str_is(m->key, "generateName"))
            return false;
    for (const struct json *m = json_first(meta); m; m = m->next) {
        size_t i = 0;
        while (i < 3 && !str_is(m->key, fine[i]))
            i++;
        if (i == 3)
            return false;
    }
    return true;
}

/* What every resource has, where the schema of one says more about it. */
static void check_frame(struct field_errors *e, const struct field *path, const struct json *s,
                        enum level level)
{
    static const struct {
        const char *name, *type, *why;
    } frame[] = {{"kind", "string", "must be string"},
                 {"apiVersion", "string", "must be string"},
                 {"metadata", "object", "must be object"}};
    const struct json *properties = json_get(s, "properties");
    for (size_t i = 0; i < 3; i++) {
        const struct json *p = json_get(properties, frame[i].name);
        const struct field *at = FIELD_KEY(FIELD(path, "properties"), str_of(frame[i].name));
        if (p && !str_is(json_path_str(p, "type"), frame[i].type))
            field_invalid_str(e, FIELD(at, "type"), json_path_str(p, "type"), frame[i].why);
    }
    const struct json *meta = json_get(properties, "metadata");
    if (level == AT_ROOT && meta && !says_names_only(meta))
        field_forbidden(e, FIELD_KEY(FIELD(path, "properties"), STR("metadata")),
                        "must not specify anything other than name and generateName, but metadata "
                        "is implicitly specified");
}

static void check(struct field_errors *e, const struct field *path, const struct json *s,
                  enum level level, unsigned depth)
{
    const struct json *more = json_get(s, "additionalProperties"), *items = json_get(s, "items");
    if (depth > SCHEMA_DEPTH) {
        field_forbidden(e, path, "the schema is nested too deeply");
        return;
    }
    if (str_is(json_path_str(s, "type"), "array") && !items)
        field_required(e, FIELD(path, "items"), "must be specified");
    if (json_is(items, JSON_OBJECT))
        check(e, FIELD(path, "items"), items, AT_ITEM, depth + 1);
    for (const struct json *m = json_first(json_get(s, "properties")); m; m = m->next)
        check(e, FIELD_KEY(FIELD(path, "properties"), m->key), m, AT_FIELD, depth + 1);
    if (more && level == AT_ROOT)
        field_forbidden(e, FIELD(path, "additionalProperties"), "must not be used at the root");
    if (json_is(more, JSON_OBJECT))
        check(e, FIELD(path, "additionalProperties"), more, AT_FIELD, depth + 1);
    check_combined(e, path, s, HERE_OR_IN_FIRST, depth);
    check_type(e, path, s, level);
    check_extensions(e, path, s);
    if (level == AT_ROOT || flag(s, "x-kubernetes-embedded-resource"))
        check_frame(e, path, s, level);
}

void schema_check_structure(struct field_errors *e, const struct field *path,
                            const struct json *schema)
{
    check(e, path, schema, AT_ROOT, 0);
    check_counterparts(e, path, schema, path, schema, 0);
}
