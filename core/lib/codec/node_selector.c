/* See node_selector.h. Source: kubernetes.io, "Assigning Pods to Nodes". */
#include "lib/codec/node_selector.h"

static bool one_of(const struct json *values, struct str value)
{
    for (struct json *v = json_first(values); v; v = v->next)
        if (str_eq(json_str(v), value))
            return true;
    return false;
}

static bool compares(const char *operator, struct str have, const struct json *values)
{
    int64_t a, b;
    if (json_count(values) != 1 || str_to_i64(have, &a) < 0 || str_to_i64(json_str(json_first(values)), &b) < 0)
        return false;
    return cstr_eq(operator, "Gt") ? a > b : a < b;
}

static bool requirement(const struct json *r, const struct json *value)
{
    const char *operator = json_path_cstr(r, "operator");
    const struct json *values = json_get(r, "values");
    bool has = json_is(value, JSON_STRING);

    if (cstr_eq(operator, "In"))
        return has && one_of(values, json_str(value));
    if (cstr_eq(operator, "NotIn"))
        return !has || !one_of(values, json_str(value));
    if (cstr_eq(operator, "Exists"))
        return has;
    if (cstr_eq(operator, "DoesNotExist"))
        return !has;
    if (cstr_eq(operator, "Gt") || cstr_eq(operator, "Lt"))
        return has && compares(operator, json_str(value), values);
    return false;
}

bool node_selector_term(const struct json *term, const char *node_name, struct json_index *labels)
{
    const struct json *expressions = json_get(term, "matchExpressions");
    const struct json *fields = json_get(term, "matchFields");
    struct json name = {.type = JSON_STRING, .string = str_of(node_name)};

    if (json_count(expressions) + json_count(fields) == 0)
        return false;
    for (struct json *r = json_first(expressions); r; r = r->next)
        if (!requirement(r, json_index_get(labels, json_str(json_get(r, "key")))))
            return false;
    for (struct json *r = json_first(fields); r; r = r->next)
        if (!cstr_eq(json_path_cstr(r, "key"), "metadata.name") || !requirement(r, &name))
            return false;
    return true;
}

bool node_selector_matches(const struct json *selector, const char *node_name, const struct json *labels)
{
    CLEANUP_JSON_INDEX struct json_index index = json_index_of(labels);
    for (struct json *t = json_first(json_get(selector, "nodeSelectorTerms")); t; t = t->next)
        if (node_selector_term(t, node_name, &index))
            return true;
    return false;
}
