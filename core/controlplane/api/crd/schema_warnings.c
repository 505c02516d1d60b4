/* See schema_warnings.h. */
#include "controlplane/api/crd/schema_warnings.h"

#include "controlplane/api/crd/crd.h"
#include "controlplane/api/crd/format.h"
#include "kube/cel/regex/regex.h"
#include "lib/base/limits.h"

struct warnings {
    struct write *w;
    struct map seen;
    bool silent;
};

static void add(struct warnings *x, const char *text)
{
    if (!text || map_get(&x->seen, str_of(text)))
        return;
    x->w->a->failed |= map_set(&x->seen, str_of(text), x, NULL) < 0;
    if (!x->silent)
        request_warn(x->w->r, "%s", text);
}

static bool is_known_format(struct str type, struct str format)
{
    if (str_is(type, "integer"))
        return str_is(format, "int32") || str_is(format, "int64");
    if (str_is(type, "number"))
        return str_is(format, "float") || str_is(format, "double");
    return (!type.n || str_is(type, "string")) && crd_format_is_known(format);
}

static void check_keyword(struct warnings *x, const struct json *schema, const struct json *m)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct regex *regex;
    if (str_is(m->key, "format") && !is_known_format(json_path_str(schema, "type"), m->string))
        add(x, arena_printf(&a, "unrecognized format \"%s\"", json_cstr(m)));
    if (str_is(m->key, "pattern") && regex_compile(&a, m->string, &regex, NULL) == 0 &&
        regex_nonportable(regex))
        add(x, arena_printf(&a, "upstream Kubernetes rejects the pattern '%s': %s", json_cstr(m),
                            regex_nonportable(regex)));
    if (!str_is(m->key, "x-kubernetes-list-type") || !str_is(m->string, "set"))
        return;
    const char *items = json_path_cstr(schema, "items.type");
    if (cstr_eq(items, "object") || cstr_eq(items, "array"))
        add(x, arena_printf(&a,
                            "server-side apply and CEL rules do not support "
                            "x-kubernetes-list-type: set with items of type \"%s\"",
                            items));
}

static void check_schema(struct warnings *x, const struct json *schema)
{
    for (const struct json *m = json_is(schema, JSON_OBJECT) ? json_first(schema) : NULL; m;
         m = m->next)
        if (json_str(m).n)
            check_keyword(x, schema, m);
        else if (str_is(m->key, "items") || str_is(m->key, "additionalProperties") ||
                 str_is(m->key, "not"))
            check_schema(x, m);
        else if (str_is(m->key, "properties") || str_ends(m->key, STR("Of")))
            for (const struct json *child = json_first(m); child; child = child->next)
                check_schema(x, child);
}

void crd_warn_about_schemas(struct write *w)
{
    const struct json *before = json_path(w->old, "spec.versions"),
                      *now = json_path(w->object, "spec.versions");
    struct warnings x = {.w = w, .silent = true};
    if (json_equal(before, now))
        return;
    for (const struct json *v = json_first(before); v; v = v->next)
        check_schema(&x, json_path(v, CRD_SCHEMA_PATH));
    x.silent = false;
    for (const struct json *v = json_first(now); v; v = v->next)
        check_schema(&x, json_path(v, CRD_SCHEMA_PATH));
    map_done(&x.seen, NULL);
}
