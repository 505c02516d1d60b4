/*
 * Pruning and defaulting (apiextensions-apiserver/pkg/apiserver/schema/{pruning,defaulting}):
 * what the schema does not name goes, what it has a default for comes.
 */
#include "controlplane/api/crd/node.h"

#include "lib/codec/json_index.h"

enum { DEPTH = 200 };

static const struct crd_node no_fields;

/* Of a resource or an embedded one: always there. */
static bool is_frame(const struct crd_node *n, struct str key)
{
    return (n->root || n->embedded) &&
           (str_is(key, "apiVersion") || str_is(key, "kind") || str_is(key, "metadata"));
}

/* What a lazy tree has below such a node can stay unread. */
static bool is_leaf(const struct crd_node *n)
{
    return !n->property_count && !n->additional && !n->items;
}

static void report(struct arena *a, struct schema_problems *problems, const struct field *path,
                   struct str key)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = a->cap_bytes};
    if (problems)
        schema_problem_add(a, problems, "unknown field \"%s%s" STR_FMT "\"", field_text(&scratch, path),
                           path ? "." : "", STR_ARG(key));
}

static void prune(struct arena *a, const struct crd_node *n, bool preserve, struct json *value,
                  struct schema_problems *problems, const struct field *path, unsigned depth);

/* The metadata of an embedded resource has the type that all have; a value of another type than
 * its field's is left for validation. */
static void prune_metadata(struct arena *a, struct json *meta, struct schema_problems *problems,
                           const struct field *path)
{
    const struct schema_type *type =
        schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));
    struct schema_problems own = {0};
    struct str field = STR("unknown field \"");
    if (meta->type == JSON_NULL)
        *meta = (struct json){.type = JSON_OBJECT, .key = meta->key, .next = meta->next};
    if (!json_is(meta, JSON_OBJECT) || schema_check(a, type, meta, SCHEMA_WARN, &own, NULL) < 0)
        return;
    for (const struct schema_problem *p = own.first; p; p = p->next)
        if (problems && str_starts(str_of(p->text), field))
            schema_problem_add(a, problems, "unknown field \"%s.metadata.%s", field_text(a, path),
                               p->text + field.n);
}

static void prune_object(struct arena *a, const struct crd_node *n, bool preserve,
                         struct json *value, struct schema_problems *problems, const struct field *path,
                         unsigned depth)
{
    struct json *next;
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(value);
    for (struct json *m = json_first(value); m; m = next) {
        next = m->next;
        if (is_frame(n, m->key)) {
            if (!n->root && str_is(m->key, "metadata"))
                prune_metadata(a, m, problems, path);
            continue;
        }
        const struct crd_node *child = crd_node_property(n, m->key);
        if (!child)
            child = n->additional;
        if (!child && n->closed)
            child = &no_fields;
        if (child) {
            prune(a, child, child->preserve, m, problems, FIELD(path, m->key.p), depth + 1);
        } else if (!preserve && !json_get(n->schema, "additionalProperties")) {
            report(a, problems, path, m->key);
            json_index_remove(&members, m->key);
        }
    }
}

static void prune(struct arena *a, const struct crd_node *n, bool preserve, struct json *value,
                  struct schema_problems *problems, const struct field *path, unsigned depth)
{
    if (depth > DEPTH || (preserve && is_leaf(n) && !n->embedded))
        return;
    if (json_is(value, JSON_OBJECT)) {
        prune_object(a, n, preserve, value, problems, path, depth);
    } else if (json_is(value, JSON_ARRAY)) {
        const struct crd_node *items = n->items ? n->items : &no_fields;
        size_t i = 0;
        for (struct json *m = json_first(value); m; m = m->next, i++)
            prune(a, items, preserve || items->preserve, m, problems, FIELD_AT(path, i), depth + 1);
    }
}

void crd_prune(struct arena *a, const struct crd_node *n, struct json *object,
               struct schema_problems *problems)
{
    prune(a, n, n->preserve, object, problems, NULL, 0);
}

/* ---- defaults ---- */

/* What stands for nothing: a field that is left empty in YAML. */
static void drop_nulls(const struct crd_node *n, struct json *value, unsigned depth)
{
    struct json *next;
    if (n->embedded && json_is(json_get(value, "apiVersion"), JSON_NULL))
        json_remove(value, "apiVersion");
    if (n->embedded && json_is(json_get(value, "kind"), JSON_NULL))
        json_remove(value, "kind");
    if (depth > DEPTH || is_leaf(n))
        return;
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(value);
    for (struct json *m = json_first(value); m; m = next) {
        next = m->next;
        if (m->type != JSON_NULL && m->type != JSON_OBJECT && m->type != JSON_ARRAY)
            continue;
        bool member = json_is(value, JSON_OBJECT);
        const struct crd_node *child = member ? crd_node_property(n, m->key) : n->items;
        if (!child && member)
            child = n->additional;
        if (!child)
            continue;
        if (member && m->type == JSON_NULL && !child->nullable && json_absent(child->preset))
            json_index_remove(&members, m->key);
        else
            drop_nulls(child, m, depth + 1);
    }
}

void crd_drop_nulls(const struct crd_node *n, struct json *object)
{
    drop_nulls(n, object, 0);
}

static bool is_wanting(const struct crd_node *n, const struct json *value)
{
    return value->type == JSON_NULL && !n->nullable && !json_absent(n->preset);
}

static void fill(struct arena *a, const struct crd_node *n, struct json *value, unsigned depth);

/* An element, or a member of a map: it is there, maybe without a value. */
static void fill_part(struct arena *a, const struct crd_node *n, struct json *value, unsigned depth)
{
    struct json *preset = is_wanting(n, value) ? json_clone(a, n->preset) : NULL;
    if (preset) {
        preset->key = value->key;
        preset->next = value->next;
        *value = *preset;
    }
    fill(a, n, value, depth + 1);
}

static void fill_object(struct arena *a, const struct crd_node *n, struct json *value,
                        unsigned depth)
{
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(value);
    for (size_t i = 0; i < n->preset_count && !a->failed; i++) {
        const struct crd_property *p = &n->presets[i];
        if (!json_index_get(&members, p->name))
            json_index_set(&members, a, p->name, json_clone(a, p->node->preset));
    }
    for (struct json *m = json_first(value); m; m = m->next) {
        const struct crd_node *child = crd_node_property(n, m->key);
        child = child ? child : n->additional;
        if (child && child->has_defaults)
            fill_part(a, child, m, depth);
    }
}

static void fill(struct arena *a, const struct crd_node *n, struct json *value, unsigned depth)
{
    if (depth > DEPTH || is_leaf(n) || !n->has_defaults)
        return;
    if (json_is(value, JSON_OBJECT))
        fill_object(a, n, value, depth);
    else if (json_is(value, JSON_ARRAY) && n->items)
        for (struct json *m = json_first(value); m; m = m->next)
            fill_part(a, n->items, m, depth);
}

void crd_fill_defaults(struct arena *a, const struct crd_node *n, struct json *object)
{
    fill(a, n, object, 0);
}

void crd_default(struct arena *a, const struct crd_node *n, struct json *object)
{
    drop_nulls(n, object, 0);
    fill(a, n, object, 0);
}
