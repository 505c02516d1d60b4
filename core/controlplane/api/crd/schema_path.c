/* Paths into schemas, as rules and selectable fields name them. */
#include "controlplane/api/crd/schema_check.h"

/* Up to the next delimiter; what stands in quotes has none. */
static struct str take_token(struct str *rest)
{
    size_t n = 1;
    if (rest->p[0] == '\'') {
        while (n < rest->n && (rest->p[n] != '\'' || rest->p[n - 1] == '\\'))
            n++;
        n += n < rest->n;
    } else if (!strchr(".[]", rest->p[0])) {
        while (n < rest->n && !strchr(".[]", rest->p[n]))
            n++;
    }
    struct str token = str_make(rest->p, n);
    *rest = str_make(rest->p + n, rest->n - n);
    return token;
}

static struct str unquoted(struct arena *a, struct str token)
{
    char *out = arena_alloc(a, token.n);
    size_t n = 0;
    for (size_t i = 1; out && i + 1 < token.n; i++) {
        if (token.p[i] == '\\' && i + 2 < token.n)
            i++;
        out[n++] = token.p[i];
    }
    return str_make(out, out ? n : 0);
}

/* Of [ and what follows it. */
static const char *take_bracket(struct arena *a, struct str *rest, struct str *ret_name)
{
    if (!rest->n)
        return "unexpected end of JSON path";
    struct str token = take_token(rest);
    if (token.n < 2 || token.p[0] != '\'' || token.p[token.n - 1] != '\'')
        return arena_printf(a, "expected single quoted string but got " STR_FMT, STR_ARG(token));
    *ret_name = unquoted(a, token);
    if (!rest->n)
        return "unexpected end of JSON path";
    token = take_token(rest);
    return str_is(token, "]") ? NULL
                              : arena_printf(a, "expected ] but got " STR_FMT, STR_ARG(token));
}

const char *schema_find(struct arena *a, const struct json *schema, struct str path, bool brackets,
                        struct buf *field, const struct json **ret)
{
    while (path.n) {
        struct str token = take_token(&path), name;
        const char *wrong = NULL;
        if (str_is(token, "[") && !brackets)
            return "array notation is not allowed";
        if (str_is(token, "["))
            wrong = take_bracket(a, &path, &name);
        else if (!str_is(token, "."))
            return arena_printf(a, "expected [ or . but got: " STR_FMT, STR_ARG(token));
        else if (!path.n)
            return "unexpected end of JSON path";
        else
            name = take_token(&path);
        if (wrong)
            return wrong;
        const struct json *properties = json_get(schema, "properties");
        if (field && properties)
            buf_printf(field, "%s" STR_FMT, buf_len(field) ? "." : "", STR_ARG(name));
        else if (field)
            buf_printf(field, "[" STR_FMT "]", STR_ARG(name));
        schema = properties ? json_get_str(properties, name)
                            : json_get(schema, "additionalProperties");
        if (!json_is(schema, JSON_OBJECT))
            return "does not refer to a valid field";
    }
    *ret = schema;
    return NULL;
}
