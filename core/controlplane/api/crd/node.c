/* From a schema as JSON to what objects are held against. See node.h. */
#include "controlplane/api/crd/node.h"

#include "controlplane/api/crd/format.h"
#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/crd/rules.h"

#include <stdlib.h>

enum { DEPTH = 60 };

struct builder {
    struct arena *arena;
    struct crd_node *only_type[CRD_INT_OR_STRING + 1]; /* most nodes: one of each type is enough */
    const struct crd_format *formats;
};

static struct crd_node *build(struct builder *b, const struct json *schema, unsigned depth);

static enum crd_type type_of(const struct json *schema)
{
    static const char *const names[] = {"", "object", "array", "string", "integer", "number",
                                        "boolean"};
    struct str type = json_path_str(schema, "type");
    if (json_path_bool(schema, "x-kubernetes-int-or-string", false))
        return CRD_INT_OR_STRING;
    for (size_t i = 1; i < sizeof names / sizeof names[0]; i++)
        if (str_is(type, names[i]))
            return (enum crd_type)i;
    return CRD_ANY;
}

static int by_name(const void *x, const void *y)
{
    return str_cmp(((const struct crd_property *)x)->name, ((const struct crd_property *)y)->name);
}

static void inherit(struct crd_node *n, const struct crd_node *child)
{
    if (!child)
        return;
    n->has_defaults |= child->has_defaults;
    n->has_embedded |= child->has_embedded;
    n->has_rules |= child->has_rules;
    n->has_keyed_lists |= child->has_keyed_lists;
}

static void build_properties(struct builder *b, struct crd_node *n, unsigned depth)
{
    const struct json *properties = json_get(n->schema, "properties");
    size_t count = json_count(properties), presets = 0;
    if (!count)
        return;
    n->properties = arena_zalloc(b->arena, count * sizeof *n->properties);
    for (const struct json *m = json_first(properties); m && n->properties; m = m->next) {
        struct crd_node *child = build(b, m, depth + 1);
        if (!child)
            return;
        inherit(n, child);
        presets += child->preset != NULL;
        n->properties[n->property_count++] = (struct crd_property){m->key, child};
    }
    if (n->properties)
        qsort(n->properties, n->property_count, sizeof *n->properties, by_name);
    n->presets = presets ? arena_alloc(b->arena, presets * sizeof *n->presets) : NULL;
    for (size_t i = 0; i < n->property_count && n->presets; i++)
        if (n->properties[i].node->preset)
            n->presets[n->preset_count++] = n->properties[i];
}

static size_t build_list(struct builder *b, const struct json *list, struct crd_node ***ret,
                         unsigned depth)
{
    size_t n = 0;
    if (!list)
        return 0;
    struct crd_node **nodes = arena_zalloc(b->arena, (json_count(list) + 1) * sizeof(struct crd_node *));
    *ret = nodes;
    for (const struct json *m = json_first(list); m && nodes; m = m->next) {
        struct crd_node *child = build(b, m, depth + 1);
        if (child)
            nodes[n++] = child;
    }
    return n;
}

static void build_children(struct builder *b, struct crd_node *n, unsigned depth)
{
    const struct json *more = json_get(n->schema, "additionalProperties"),
                      *items = json_get(n->schema, "items"), *not = json_get(n->schema, "not");
    build_properties(b, n, depth);
    if (json_is(more, JSON_OBJECT))
        n->additional = build(b, more, depth + 1);
    n->closed = json_is(more, JSON_BOOL) && !more->boolean;
    if (json_is(items, JSON_OBJECT))
        n->items = build(b, items, depth + 1);
    if (json_is(not, JSON_OBJECT))
        n->not = build(b, not, depth + 1);
    n->all_count = build_list(b, json_get(n->schema, "allOf"), &n->all, depth);
    n->any_count = build_list(b, json_get(n->schema, "anyOf"), &n->any, depth);
    n->one_count = build_list(b, json_get(n->schema, "oneOf"), &n->one, depth);
    inherit(n, n->additional);
    inherit(n, n->items);
}

static struct crd_node *build(struct builder *b, const struct json *schema, unsigned depth)
{
    const enum crd_type type = type_of(schema);
    const bool only_type = depth && json_count(schema) == 1 && json_get(schema, "type");
    if (only_type && b->only_type[type])
        return b->only_type[type];
    struct crd_node *n = arena_zalloc(b->arena, sizeof *n);
    struct str pattern = json_path_str(schema, "pattern");
    if (!n || depth > DEPTH)
        return NULL;
    n->schema = schema;
    n->type = type;
    n->only_type = only_type;
    if (only_type)
        b->only_type[type] = n;
    const struct str list_type = json_path_str(schema, "x-kubernetes-list-type");
    n->is_set = str_is(list_type, "set");
    n->list_keys = str_is(list_type, "map") ? json_get(schema, "x-kubernetes-list-map-keys") : NULL;
    n->nullable = json_path_bool(schema, "nullable", false);
    n->preserve = json_path_bool(schema, "x-kubernetes-preserve-unknown-fields", false);
    n->embedded = json_path_bool(schema, "x-kubernetes-embedded-resource", false);
    n->preset = json_get(schema, "default");
    if (json_get(schema, "enum"))
        n->allowed = list_index_new_set(b->arena, json_get(schema, "enum"));
    if (type == CRD_STRING || type == CRD_INT_OR_STRING || type == CRD_ANY)
        n->format = crd_format_compile(b->arena, &b->formats, json_path_str(schema, "format"));
    /* An invalid one was refused when the definition was written. */
    if (pattern.n && !b->arena->failed && regex_compile(b->arena, pattern, &n->pattern, NULL) == -E_NOMEM)
        b->arena->failed = true;
    n->rules = crd_rules_new(b->arena, schema);
    n->has_defaults = n->preset != NULL;
    n->has_embedded = n->embedded;
    n->has_rules = n->rules != NULL;
    n->has_keyed_lists = n->is_set || n->list_keys;
    build_children(b, n, depth);
    return n;
}

int crd_node_new(struct arena *a, const struct json *schema, bool root, const struct crd_node **ret)
{
    struct crd_node *n = build(&(struct builder){.arena = a}, schema, 0);
    if (!n || a->failed)
        return -E_NOMEM;
    n->root = root;
    *ret = n;
    return 0;
}

const struct crd_node *crd_node_property(const struct crd_node *n, struct str name)
{
    size_t low = 0, high = n->property_count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int c = str_cmp(name, n->properties[middle].name);
        if (c == 0)
            return n->properties[middle].node;
        if (c < 0)
            high = middle;
        else
            low = middle + 1;
    }
    return NULL;
}
