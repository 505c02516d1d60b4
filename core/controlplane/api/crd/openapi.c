/* What is published of the schemas of definitions. */
#include "controlplane/api/crd/crd.h"
#include "lib/codec/json_lazy.h"
#include "kube/schema/openapi/openapi.h"

enum { SCHEMA_ARENA = 64 * 1024 * 1024, DEPTH = 100 }; /* of one definition */

#define META_TYPE "io.k8s.apimachinery.pkg.apis.meta.v1."

struct publishing {
    struct arena *arena;
    bool v3;
};

static struct json *described(struct arena *a, const char *type, const char *text)
{
    struct json *j = json_new(a, JSON_OBJECT);
    json_set_cstr(a, j, "type", type);
    json_set_cstr(a, j, "description", text);
    return j;
}

static struct json *ref(struct publishing *p, const char *prefix, const char *name)
{
    struct json *j = json_new(p->arena, JSON_OBJECT);
    const char *text =
        arena_printf(p->arena, "%s%s%s", p->v3 ? "#/components/schemas/" : "#/definitions/",
                     prefix, name);
    json_set_cstr(p->arena, j, "$ref", text ? text : "");
    return j;
}

static void set_kind(struct publishing *p, struct json *schema, const struct crd_version *v,
                     const char *kind)
{
    struct arena *a = p->arena;
    struct json *list = json_set(a, schema, "x-kubernetes-group-version-kind",
                                 json_new(a, JSON_ARRAY));
    struct json *gvk = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, gvk, "group", v->names.group);
    json_set_cstr(a, gvk, "kind", kind);
    json_set_cstr(a, gvk, "version", v->name);
}

static void set_type_meta(struct arena *a, struct json *properties)
{
    json_set(a, properties, "apiVersion",
             described(a, "string",
                       "APIVersion defines the versioned schema of this object, as group/version."));
    json_set(a, properties, "kind",
             described(a, "string", "Kind is the type of this object, in CamelCase."));
}

/* In version 3 nothing may stand beside a reference. */
static void set_metadata(struct publishing *p, struct json *properties)
{
    struct arena *a = p->arena;
    struct json *type = ref(p, META_TYPE, "ObjectMeta"), *metadata = type;
    if (p->v3) {
        metadata = json_new(a, JSON_OBJECT);
        json_append(a, json_array_at(a, metadata, "allOf"), type);
    }
    json_set_cstr(a, metadata, "description",
                  "Standard object's metadata: name, namespace, labels and annotations.");
    json_set(a, properties, "metadata", metadata);
}

/* What Swagger 2.0 has no word for is left out, which makes the schema accept more, never less. */
static void simplify(struct json *schema, unsigned depth)
{
    static const char *const unknown[] = {"nullable", "oneOf", "anyOf", "allOf", "not", "default",
                                          "x-kubernetes-validations"};
    if (!json_is(schema, JSON_OBJECT) || depth > DEPTH)
        return;
    bool loose = json_path_bool(schema, "nullable", false) ||
                 json_path_bool(schema, "x-kubernetes-preserve-unknown-fields", false) ||
                 json_path_bool(schema, "x-kubernetes-int-or-string", false);
    for (size_t i = 0; i < sizeof unknown / sizeof unknown[0]; i++)
        json_remove(schema, unknown[i]);
    if (loose && depth) {
        static const char *const shape[] = {"type", "properties", "items", "additionalProperties",
                                            "required"};
        for (size_t i = 0; i < sizeof shape / sizeof shape[0]; i++)
            json_remove(schema, shape[i]);
    }
    simplify(json_get(schema, "items"), depth + 1);
    simplify(json_get(schema, "additionalProperties"), depth + 1);
    for (struct json *m = json_first(json_get(schema, "properties")); m; m = m->next)
        simplify(m, depth + 1);
}

static struct json *schema_of(struct publishing *p, const struct crd_version *v, const struct json *source)
{
    struct arena *a = p->arena;
    /* Clients that read version 2 take properties that are named for all that are allowed. */
    bool open = !p->v3 && (!source ||
                           json_path_bool(source, "x-kubernetes-preserve-unknown-fields", false));
    struct json *schema =
        source && !open ? json_clone_nodes(a, source) : json_new(a, JSON_OBJECT);
    if (!p->v3)
        simplify(schema, 0);
    json_set_cstr(a, schema, "type", "object");
    if (open) {
        set_kind(p, schema, v, v->names.kind);
        return schema;
    }
    struct json *properties = json_object_at(a, schema, "properties");
    set_type_meta(a, properties);
    set_metadata(p, properties);
    set_kind(p, schema, v, v->names.kind);
    return schema;
}

static struct json *list_schema_of(struct publishing *p, const struct crd_version *v)
{
    struct arena *a = p->arena;
    struct json *list = described(a, "object",
                                  arena_printf(a, "%s is a list of %s", v->names.list_kind,
                                               v->names.kind));
    struct json *properties = json_object_at(a, list, "properties");
    json_append(a, json_array_at(a, list, "required"), json_new_cstr(a, "items"));
    set_type_meta(a, properties);
    struct json *items =
        json_set(a, properties, "items",
                 described(a, "array", arena_printf(a, "List of %s.", v->names.plural)));
    json_set(a, items, "items", ref(p, "", v->names.type_name));
    json_set(a, properties, "metadata", ref(p, META_TYPE, "ListMeta"));
    set_kind(p, list, v, v->names.list_kind);
    return list;
}

static int put_definitions(struct openapi_writer *w, struct arena *a, const struct crd_version *v,
                           const struct json *source)
{
    struct publishing p = {a, w->document == OPENAPI_V3_JSON};
    const struct json *schema = schema_of(&p, v, source), *list = list_schema_of(&p, v);
    const char *name = arena_printf(a, "%sList", v->names.type_name);
    if (a->failed)
        return -E_NOMEM;
    int rc = openapi_put_definition(w, v->names.type_name, schema);
    return rc ? rc : openapi_put_definition(w, name, list);
}

static int put_paths(struct openapi_writer *w, const struct crd_version *v)
{
    const struct schema_resource *const of[] = {v->main, v->status, v->scale};
    int rc = 0;
    for (size_t i = 0; i < 3 && rc == 0; i++)
        if (of[i])
            rc = openapi_put_resource(w, of[i]);
    return rc;
}

int crd_openapi_put(struct openapi_writer *w, const struct crd *c, struct str version,
                    enum crd_openapi_part part)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = SCHEMA_ARENA};
    const struct json *source = part == CRD_OPENAPI_SCHEMAS ? json_first(crd_read_versions(c, &a)) : NULL;
    int rc = 0;
    for (size_t i = 0; i < c->version_count && rc == 0; i++, source = source ? source->next : NULL) {
        const struct crd_version *v = &c->versions[i];
        if (v->served && (!version.p || str_is(version, v->name)))
            rc = part == CRD_OPENAPI_PATHS ? put_paths(w, v)
                                           : put_definitions(w, &a, v, json_path(source, CRD_SCHEMA_PATH));
    }
    return a.failed ? -E_NOMEM : rc;
}
