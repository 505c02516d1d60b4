/* See extensions.h. */
#include "controlplane/api/crd/extensions.h"

#include <ctype.h>

#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/write.h"
#include "lib/base/limits.h"
#include "lib/codec/names.h"

static void each_child(struct field_errors *e, const struct crd_node *n, const struct field *path,
                       const struct json *value,
                       void (*visit)(struct field_errors *, const struct crd_node *,
                                     const struct field *, const struct json *))
{
    int64_t i = 0;
    for (const struct json *m = json_first(value); m; m = m->next, i++) {
        const bool member = value->type == JSON_OBJECT;
        const struct crd_node *property = member ? crd_node_property(n, m->key) : NULL;
        if (property)
            visit(e, property, FIELD(path, m->key.p), m);
        else if (member && n->additional)
            visit(e, n->additional, FIELD_KEY(path, m->key), m);
        else if (!member && n->items)
            visit(e, n->items, FIELD_AT(path, i), m);
    }
}

static void report_duplicate(struct field_errors *e, const struct crd_node *n,
                             const struct field *path, const struct json *element)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct json *keys = json_new(&a, JSON_OBJECT);
    for (const struct json *k = json_first(n->list_keys); k; k = k->next)
        json_set_key(&a, keys, json_str(k), json_clone(&a, json_get_str(element, json_str(k))));
    field_duplicate_json(e, path, n->is_set ? element : keys);
}

/* Only the second of equal elements is reported. */
static void check_unique(struct field_errors *e, const struct crd_node *n, const struct field *path,
                         const struct json *list)
{
    CLEANUP_LIST_INDEX struct list_index elements = list_index_of(list, n->list_keys);
    struct map reported = {0};
    int64_t i = 0;
    for (const struct json *m = json_first(list); m && n->list_keys; m = m->next, i++)
        if (m->type != JSON_OBJECT && m->type != JSON_NULL) {
            field_invalid(e, FIELD_AT(path, i), m,
                          "must be an object for an array of list-type map");
            return;
        }
    i = 0;
    for (const struct json *m = json_first(list); m; m = m->next, i++) {
        const struct json *first = list_index_find(&elements, m);
        const struct str address = str_make(&first, sizeof(void *));
        if (first == m || map_get(&reported, address))
            continue;
        e->arena->failed |= map_set(&reported, address, e, NULL) < 0;
        report_duplicate(e, n, FIELD_AT(path, i), m);
    }
    map_done(&reported, NULL);
}

void crd_validate_lists(struct field_errors *e, const struct crd_node *n, const struct field *path,
                        const struct json *value)
{
    if (json_is(value, JSON_ARRAY) && (n->is_set || n->list_keys))
        check_unique(e, n, path, value);
    if (n->has_keyed_lists)
        each_child(e, n, path, value, crd_validate_lists);
}

static const char *api_version_problem(struct str text)
{
    struct str group;
    return str_split(&text, '/', &group) && text.n && str_find_byte(text, '/') >= 0
               ? "must be VERSION or GROUP/VERSION"
               : NULL;
}

static const char *kind_problem(struct str text)
{
    char lower[64];
    size_t n = 0;
    for (; n < text.n && n < sizeof lower; n++)
        lower[n] = (char)tolower((unsigned char)text.p[n]);
    return names_dns1035_label(str_make(lower, n))
               ? "must be a DNS-1035 label, but may have mixed case"
               : NULL;
}

static void check_type_field(struct field_errors *e, const struct field *f,
                             const struct json *resource, const char *(*problem)(struct str))
{
    const struct json *value = json_get(resource, f->name);
    if (!value)
        field_required(e, f, NULL);
    else if (!json_str(value).n)
        field_invalid(e, f, value,
                      value->type == JSON_STRING ? "must not be empty" : "must be a string");
    else
        field_check_name(e, f, value->string, problem);
}

static bool check_metadata_type(struct field_errors *e, const struct field *f,
                                const struct json *meta)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    const struct schema_type *type =
        schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));
    struct json *copy = json_clone(&scratch, meta);
    struct schema_problems ignored = {0};
    struct err err = {0};
    if (!copy || schema_check(&scratch, type, copy, SCHEMA_IGNORE, &ignored, &err) < 0) {
        e->arena->failed |= scratch.failed;
        field_invalid(e, f, meta, err.text);
        return false;
    }
    return true;
}

static void check_metadata(struct field_errors *e, const struct field *f, const struct json *meta)
{
    if (!check_metadata_type(e, f, meta))
        return;
    const struct str name = json_path_str(meta, "name"),
                     prefix = json_path_str(meta, "generateName"),
                     namespace = json_path_str(meta, "namespace");
    if (name.n)
        field_check_name(e, FIELD(f, "name"), name, names_path_segment);
    if (prefix.n && !str_starts(STR(".."), prefix))
        field_check_name(e, FIELD(f, "generateName"), prefix, names_path_segment);
    if (namespace.n)
        field_check_name(e, FIELD(f, "namespace"), namespace, names_dns1123_label);
    field_check_not_negative(e, FIELD(f, "generation"), json_get(meta, "generation"));
    field_check_labels(e, FIELD(f, "labels"), json_get(meta, "labels"));
    meta_validate_annotations(e, FIELD(f, "annotations"), json_get(meta, "annotations"));
    for (const struct json *m = json_first(json_get(meta, "finalizers")); m; m = m->next)
        field_check_name(e, FIELD(f, "finalizers"), json_str(m), names_qualified);
}

void crd_validate_embedded(struct field_errors *e, const struct crd_node *n,
                           const struct field *path, const struct json *value)
{
    if (n->embedded && !n->root && json_is(value, JSON_OBJECT)) {
        check_type_field(e, FIELD(path, "apiVersion"), value, api_version_problem);
        check_type_field(e, FIELD(path, "kind"), value, kind_problem);
        if (!json_absent(json_get(value, "metadata")))
            check_metadata(e, FIELD(path, "metadata"), json_get(value, "metadata"));
    }
    if (n->has_embedded)
        each_child(e, n, path, value, crd_validate_embedded);
}

void crd_validate_embedded_types(struct field_errors *e, const struct crd_node *n,
                                 const struct field *path, const struct json *value)
{
    const bool is_resource = n->embedded && !n->root && json_is(value, JSON_OBJECT);
    for (const struct json *m = is_resource ? json_first(value) : NULL; m; m = m->next) {
        if (m->type == JSON_NULL && crd_node_property(n, m->key))
            continue; /* it is removed or defaulted */
        if (str_is(m->key, "metadata") && m->type != JSON_NULL)
            check_metadata_type(e, FIELD(path, "metadata"), m);
        else if ((str_is(m->key, "apiVersion") || str_is(m->key, "kind")) && m->type != JSON_STRING)
            field_invalid(e, FIELD(path, m->key.p), m, "must be a string");
    }
    if (n->has_embedded)
        each_child(e, n, path, value, crd_validate_embedded_types);
}
