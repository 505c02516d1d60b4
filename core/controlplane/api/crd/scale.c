/* The replicas and the selector of a scalable custom object. See scale.h. */
#include "controlplane/api/crd/scale.h"

struct scale_field {
    const char *path;         /* as the CRD spells it: ".spec.replicas" */
    const struct json *value; /* NULL: absent, or as stored */
    bool is_parent;           /* the value lies on the path, and is no object */
};

static struct scale_field changed_field(const struct json *scale, const char *name,
                                        const struct json *object, const struct json *old)
{
    const char *path = json_path_cstr(scale, name);
    const struct json *value = path[0] ? object : NULL;
    for (struct str rest = str_of(path + !!path[0]), key; value && str_split(&rest, '.', &key);) {
        if (value->type != JSON_OBJECT && value->type != JSON_NULL)
            return (struct scale_field){path, value, true};
        value = json_get_str(value, key);
    }
    if (value && json_equal(value, json_path(old, path + 1)))
        value = NULL;
    return (struct scale_field){path, value, false};
}

static const char *type_error(struct arena *a, struct scale_field f, const char *expected)
{
    static const char *const go_types[] = {
        [JSON_NULL] = "<nil>",
        [JSON_BOOL] = "bool",
        [JSON_INT] = "int64",
        [JSON_DOUBLE] = "float64",
        [JSON_STRING] = "string",
        [JSON_ARRAY] = "[]interface {}",
        [JSON_OBJECT] = "map[string]interface {}",
    };
    CLEANUP_BUF struct buf number;
    buf_init(&number, 1024);
    if (f.value->type < JSON_STRING)
        json_write(&number, f.value);
    const char *shown = f.value->type < JSON_STRING    ? buf_cstr(&number)
                        : f.value->type == JSON_STRING ? json_cstr(f.value)
                                                       : "the value";
    const char *text = arena_printf(a, "%s accessor error: %s is of the type %s, expected %s",
                                    f.path, shown, go_types[f.value->type], expected);
    return text ? text : "";
}

static void check_replicas(struct field_errors *e, struct scale_field f)
{
    const struct field *at = FIELD(NULL, f.path);
    /* Release 0.3.0 accepted these two where the schema does, so they only add to other errors. */
    if (!f.value || ((f.value->type == JSON_NULL || f.is_parent) && !e->count))
        return;
    if (f.is_parent)
        field_invalid_int(e, at, 0, type_error(e->arena, f, "map[string]interface{}"));
    else if (f.value->type != JSON_INT)
        field_invalid_int(e, at, 0, type_error(e->arena, f, "int64"));
    else if (f.value->i64 < 0)
        field_invalid_int(e, at, f.value->i64, "should be a non-negative integer");
    else if (f.value->i64 > INT32_MAX)
        field_invalid_int(e, at, f.value->i64, "should be less than or equal to 2147483647");
}

void crd_scale_validate(struct field_errors *e, const struct json *scale, const struct json *object,
                        const struct json *old)
{
    if (json_absent(scale))
        return;
    check_replicas(e, changed_field(scale, "specReplicasPath", object, old));
    check_replicas(e, changed_field(scale, "statusReplicasPath", object, old));
    struct scale_field selector = changed_field(scale, "labelSelectorPath", object, old);
    if (!json_absent(selector.value) && !selector.is_parent && selector.value->type != JSON_STRING)
        field_invalid_str(e, FIELD(NULL, selector.path), STR(""),
                          type_error(e->arena, selector, "string"));
}
