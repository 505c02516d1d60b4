/*
 * What a version of a definition says beside its schema: that it is deprecated, subresources,
 * columns, fields that may be selected by. Where all versions say the same, upstream keeps it in one
 * place, and messages name that place.
 */
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/crd/schema_check.h"
#include "lib/codec/json_list_index.h"

enum { WARNING_BYTES = 256 };

/* ---- deprecation ---- */

static void check_deprecation(struct field_errors *e, const struct field *path,
                              const struct json *v)
{
    const struct json *warning = json_get(v, "deprecationWarning");
    const struct field *at = FIELD(path, "deprecationWarning");
    struct str text = json_str(warning);
    if (json_absent(warning))
        return;
    if (!json_path_bool(v, "deprecated", false)) {
        field_invalid(e, at, warning, "can only be set for deprecated versions");
        return;
    }
    if (text.n > WARNING_BYTES)
        field_invalid(e, at, warning, "must be <= 256 characters long");
    if (!text.n)
        field_invalid(e, at, warning, "must not be an empty string");
    for (size_t i = 0; i < text.n; i++)
        if ((unsigned char)text.p[i] < ' ' || text.p[i] == 127) {
            field_invalid(e, at, warning,
                          arena_printf(e->arena,
                                       "must only contain printable UTF-8 characters; non-printable "
                                       "character found at index %zu",
                                       i));
            return;
        }
}

/* ---- subresources ---- */

static const char *simple_path(struct str s)
{
    return s.p[0] == '.' ? NULL : "must be a simple json path starting with .";
}

static void check_scale(struct field_errors *e, const struct field *path, const struct json *scale)
{
    static const struct {
        const char *member, *field, *below, *or_below, *why;
        bool needed;
    } parts[] = {{"specReplicasPath", "scale.specReplicasPath", ".spec.", NULL,
                  "should be a json path under .spec", true},
                 {"statusReplicasPath", "scale.statusReplicasPath", ".status.", NULL,
                  "should be a json path under .status", true},
                 {"labelSelectorPath", "scale.labelSelectorPath", ".spec.", ".status.",
                  "should be a json path under either .spec or .status", false}};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        struct str s = json_path_str(scale, parts[i].member);
        const struct field *at = FIELD(path, parts[i].field);
        if (!s.n && parts[i].needed)
            field_required(e, at, NULL);
        else if (s.n && simple_path(s))
            field_invalid_str(e, at, s, simple_path(s));
        else if (s.n && !str_starts(s, str_of(parts[i].below)) &&
                 !(parts[i].or_below && str_starts(s, str_of(parts[i].or_below))))
            field_invalid_str(e, at, s, parts[i].why);
    }
}

static void check_subresources(struct field_errors *e, const struct field *path,
                               const struct json *subresources, const struct json *v)
{
    const struct json *scale = json_get(subresources, "scale");
    (void)v;
    if (json_is(scale, JSON_OBJECT))
        check_scale(e, path, scale);
}

/* ---- columns ---- */

static bool is_one_of(struct str s, const char *const *list)
{
    while (*list && !str_is(s, *list))
        list++;
    return *list != NULL;
}

static void check_columns(struct field_errors *e, const struct field *path,
                          const struct json *columns, const struct json *v)
{
    static const char *const types[] = {"boolean", "date", "integer", "number", "string", NULL},
                      *const formats[] = {"byte",  "date",  "date-time", "double", "float",
                                          "int32", "int64", "password",  NULL};
    static const char type_words[] = "must be one of boolean,date,integer,number,string",
                      format_words[] = "must be one of byte,date,date-time,double,float,int32,int64,"
                                       "password";
    int64_t i = 0;
    (void)v;
    for (const struct json *c = json_first(columns); c; c = c->next) {
        const struct field *at = FIELD_AT(path, i++);
        struct str type = json_path_str(c, "type"), format = json_path_str(c, "format"),
                   where = json_path_str(c, "jsonPath");
        if (!json_path_str(c, "name").n)
            field_required(e, FIELD(at, "name"), NULL);
        if (!type.n)
            field_required(e, FIELD(at, "type"), type_words);
        else if (!is_one_of(type, types))
            field_invalid_str(e, FIELD(at, "type"), type, type_words);
        if (format.n && !is_one_of(format, formats))
            field_invalid_str(e, FIELD(at, "format"), format, format_words);
        if (!where.n)
            field_required(e, FIELD(at, "JSONPath"), NULL);
        else if (simple_path(where))
            field_invalid_str(e, FIELD(at, "JSONPath"), where, simple_path(where));
    }
}

/* ---- selectable fields ---- */

static void check_selectable(struct field_errors *e, const struct field *path,
                             const struct json *fields, const struct json *v)
{
    static const char *const types[] = {"string", "boolean", "integer", NULL};
    const struct json *schema = json_path(v, "schema.openAPIV3Schema"), *found;
    int64_t i = 0, count = 0;
    CLEANUP_JSON_LIST_INDEX struct json_list_index index = json_list_index_of(fields, "jsonPath");
    for (const struct json *m = json_first(fields); m; m = m->next) {
        const struct field *at = FIELD(FIELD_AT(path, i++), "jsonPath");
        struct str where = json_path_str(m, "jsonPath");
        if (!where.n) {
            field_required(e, at, NULL);
            continue;
        }
        const char *wrong = schema_find(e->arena, schema, where, false, NULL, &found);
        if (wrong) {
            field_invalid_str(e, at, where, arena_printf(e->arena, "is an invalid path: %s", wrong));
            continue;
        }
        if (str_starts(where, STR(".metadata")))
            field_invalid_str(e, at, where, "must not point to fields in metadata");
        if (!is_one_of(json_path_str(found, "type"), types))
            field_invalid_str(e, at, where,
                              "must point to a field of type string, boolean or integer. Enum "
                              "string fields and strings with formats are allowed.");
        const struct json *k = json_list_index_get(&index, where);
        if (k != m)
            field_duplicate(e, at, where);
        else
            count++;
    }
    if (count > CRD_SELECTABLE)
        field_too_many(e, path, count, CRD_SELECTABLE);
}

/* ---- all of them ---- */

static bool is_common(const struct json *versions, const char *part)
{
    const struct json *first = json_first(versions);
    for (const struct json *v = first; v; v = v->next)
        if (!json_equal(json_get(v, part), json_get(first, part)))
            return false;
    return true;
}

void version_check(struct field_errors *e, const struct field *spec, const struct json *versions)
{
    static const struct {
        const char *name;
        void (*check)(struct field_errors *e, const struct field *path, const struct json *part,
                      const struct json *v);
    } parts[] = {{"subresources", check_subresources},
                 {"additionalPrinterColumns", check_columns},
                 {"selectableFields", check_selectable}};
    int64_t i = 0;
    bool common[sizeof parts / sizeof parts[0]];
    for (size_t k = 0; k < sizeof parts / sizeof parts[0]; k++)
        common[k] = is_common(versions, parts[k].name);
    for (const struct json *v = json_first(versions); v; v = v->next, i++) {
        const struct field *at = FIELD_AT(FIELD(spec, "versions"), i);
        check_deprecation(e, at, v);
        for (size_t k = 0; k < sizeof parts / sizeof parts[0]; k++) {
            if (json_get(v, parts[k].name) && (!common[k] || i == 0))
                parts[k].check(e, FIELD(common[k] ? spec : at, parts[k].name),
                               json_get(v, parts[k].name), v);
        }
    }
}
