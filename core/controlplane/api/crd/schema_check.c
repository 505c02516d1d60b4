/*
 * What a schema may say (apiextensions-apiserver/pkg/apis/apiextensions/validation), beside being
 * structural: no words that are not supported, lists and maps as merges need them, rules that
 * compile and are cheap enough. A rule is only looked at when nothing else is wrong with its schema.
 */
#include "controlplane/api/crd/schema_check.h"

#include "controlplane/api/crd/extensions.h"
#include "controlplane/api/crd/list_index.h"
#include "controlplane/api/crd/node.h"
#include "controlplane/api/crd/rules.h"
#include "lib/base/limits.h"
#include "kube/cel/cost.h"
#include "lib/codec/json_index.h"

/* What holds where a schema stands. */
struct place {
    const struct field *path;
    const char *no_default;    /* why it may have none, or NULL */
    const struct field *loose; /* above it nothing can be told from its old value; or NULL */
    bool root, in_meta, has_rules;
    uint64_t times; /* that it may occur, or CRD_UNBOUNDED */
    unsigned depth;
};

struct checking {
    struct field_errors *e;    /* of schemas */
    struct field_errors rules; /* of expressions: told last */
    struct crd_costs costs;
};

static void check(struct checking *c, struct place at, const struct json *s);

static bool flag(const struct json *s, const char *name)
{
    return json_path_bool(s, name, false);
}

/* ---- words ---- */

static void check_words(struct field_errors *e, const struct place *at, const struct json *s)
{
    static const char *const never[] = {"id",          "additionalItems", "patternProperties",
                                        "definitions", "dependencies",    "$ref"};
    static const char *const types[] = {"array",  "boolean", "integer", "number",
                                        "object", "string",  NULL};
    const struct field *path = at->path;
    const struct json *more = json_get(s, "additionalProperties");
    if (json_path_str(s, "type").n)
        field_check_enum(e, FIELD(path, "type"), json_get(s, "type"), types);
    if (json_get(s, "default") && at->no_default)
        field_forbidden(e, FIELD(path, "default"),
                        arena_printf(e->arena, "must not be set%s", at->no_default));
    for (size_t i = 0; i < sizeof never / sizeof never[0]; i++)
        if (json_get(s, never[i]))
            field_forbidden(e, FIELD(path, never[i]),
                            arena_printf(e->arena, "%s is not supported", never[i]));
    if (json_is(json_get(s, "items"), JSON_ARRAY))
        field_forbidden(e, FIELD(path, "items"), "items must be a schema object and not an array");
    if (at->in_meta && flag(s, "x-kubernetes-embedded-resource"))
        field_forbidden(e, FIELD(path, "x-kubernetes-embedded-resource"),
                        "must not be used inside of resource meta");
    if (at->root && flag(s, "nullable"))
        field_forbidden(e, FIELD(path, "nullable"), "nullable cannot be true at the root");
    if (flag(s, "uniqueItems"))
        field_forbidden(e, FIELD(path, "uniqueItems"),
                        "uniqueItems cannot be set to true since the runtime complexity becomes "
                        "quadratic");
    if (more && json_count(json_get(s, "properties")) && !json_bool(more, false))
        field_forbidden(e, FIELD(path, "additionalProperties"),
                        "additionalProperties and properties are mutual exclusive");
    const struct json *preserve = json_get(s, "x-kubernetes-preserve-unknown-fields");
    if (json_is(preserve, JSON_BOOL) && !preserve->boolean)
        field_invalid(e, FIELD(path, "x-kubernetes-preserve-unknown-fields"), preserve,
                      "must be true or undefined");
}

/* ---- maps and lists, as merges see them ---- */

/* *ret: what it says it is; false: nothing to look at. */
static bool check_merge_type(struct field_errors *e, const struct field *path, const struct json *s,
                             const char *word, const char *type, const char *const *allowed)
{
    struct str have = json_path_str(s, "type");
    const char *why = arena_printf(e->arena, "must be %s if %s is specified", type, word);
    if (!json_get(s, word))
        return false;
    if (!have.n)
        field_required(e, FIELD(path, "type"), why);
    else if (!str_is(have, type))
        field_invalid_str(e, FIELD(path, "type"), have, why ? why : "");
    if (json_path_str(s, word).n)
        field_check_enum(e, FIELD(path, word), json_get(s, word), allowed);
    else
        field_unsupported(e, FIELD(path, word), STR(""), allowed);
    return str_is(have, type);
}

static void check_set(struct field_errors *e, const struct field *path, const struct json *items)
{
    static const char why[] = "must be atomic as item of a list with x-kubernetes-list-type=set";
    bool object = str_is(json_path_str(items, "type"), "object");
    const char *word = object ? "x-kubernetes-map-type" : "x-kubernetes-list-type";
    const struct json *said = json_get(items, word);
    if (!object && !str_is(json_path_str(items, "type"), "array"))
        return;
    if (said ? !str_is(json_str(said), "atomic") : object)
        field_invalid(e, FIELD(FIELD(path, "items"), word), said, why);
}

static void check_key(struct field_errors *e, const struct field *items_path,
                      const struct json *items, const struct json *p, bool required)
{
    static const char needed[] = "this property is in x-kubernetes-list-map-keys, so it must have a "
                                 "default or be a required property",
                      whole[] = "this property is in x-kubernetes-list-map-keys, so it cannot be "
                                "nullable";
    const struct field *at = FIELD_KEY(FIELD(items_path, "properties"), p->key);
    struct str type = json_path_str(p, "type");
    if (str_is(type, "array") || str_is(type, "object"))
        field_invalid_str(e, FIELD(at, "type"), json_path_str(items, "type"),
                          "must be a scalar type if parent array's x-kubernetes-list-type is map");
    if (!json_get(p, "default") && !required)
        field_required(e, FIELD(at, "default"), needed);
    if (flag(p, "nullable"))
        field_forbidden(e, FIELD(at, "nullable"), whole);
}

static void check_keys(struct field_errors *e, const struct field *path, const struct json *s)
{
    const struct json *keys = json_get(s, "x-kubernetes-list-map-keys"),
                      *items = json_get(s, "items");
    const struct field *at = FIELD(path, "x-kubernetes-list-map-keys"),
                       *items_path = FIELD(path, "items");
    if (!json_count(keys))
        field_required(e, at, "must not be empty if x-kubernetes-list-type is map");
    if (!items) {
        field_required(e, items_path, "must have a schema if x-kubernetes-list-type is map");
        return;
    }
    if (!str_is(json_path_str(items, "type"), "object")) {
        field_invalid_str(e, FIELD(items_path, "type"), json_path_str(items, "type"),
                          "must be object if parent array's x-kubernetes-list-type is map");
        return;
    }
    CLEANUP_JSON_INDEX struct json_index properties = json_index_of(json_get(items, "properties"));
    CLEANUP_LIST_INDEX struct list_index required = list_index_of(json_get(items, "required"), NULL);
    CLEANUP_LIST_INDEX struct list_index all = list_index_of(keys, NULL);
    for (const struct json *k = json_first(keys); k; k = k->next) {
        const struct json *property = json_index_get(&properties, json_str(k));
        if (property)
            check_key(e, items_path, items, property, list_index_find(&required, k) != NULL);
        else
            field_invalid(e, at, keys, "entries must all be names of item properties");
        if (list_index_find(&all, k) != k)
            field_invalid(e, at, keys, "must not contain duplicate entries");
    }
}

static void check_merging(struct field_errors *e, const struct field *path, const struct json *s)
{
    static const char *const maps[] = {"atomic", "granular", NULL},
                      *const lists[] = {"atomic", "map", "set", NULL};
    const struct json *type = json_get(s, "x-kubernetes-list-type"), *items = json_get(s, "items");
    bool map = str_is(json_str(type), "map"), set = str_is(json_str(type), "set");
    (void)check_merge_type(e, path, s, "x-kubernetes-map-type", "object", maps);
    if (check_merge_type(e, path, s, "x-kubernetes-list-type", "array", lists) && set)
        check_set(e, path, items);
    if (json_count(json_get(s, "x-kubernetes-list-map-keys")) && !map) {
        static const char why[] = "must be map if x-kubernetes-list-map-keys is non-empty";
        if (type)
            field_invalid(e, FIELD(path, "x-kubernetes-list-type"), type, why);
        else
            field_required(e, FIELD(path, "x-kubernetes-list-type"), why);
    }
    if (map)
        check_keys(e, path, s);
    if ((map || set) && flag(items, "nullable"))
        field_forbidden(e, FIELD(FIELD(path, "items"), "nullable"),
                        arena_printf(e->arena, "cannot be nullable when x-kubernetes-list-type is %s",
                                     json_cstr(type)));
}

/* ---- what is below ---- */

/* How often the parts of a list or map may occur. */
static uint64_t times_below(const struct json *s, uint64_t times)
{
    struct str type = json_path_str(s, "type");
    bool list = str_is(type, "array");
    if (times == CRD_UNBOUNDED ||
        !(list || (str_is(type, "object") && json_get(s, "additionalProperties"))))
        return times;
    int64_t most = json_path_i64(s, list ? "maxItems" : "maxProperties", -1);
    if (!json_get(s, list ? "maxItems" : "maxProperties"))
        return CRD_UNBOUNDED;
    uint64_t product = cel_cost_times(times, most < 0 ? 0 : (uint64_t)most);
    return product == CRD_UNBOUNDED ? product - 1 : product;
}

static struct place below(const struct place *at, const struct field *path, const struct json *s)
{
    struct place p = *at;
    p.path = path;
    p.root = false;
    p.times = times_below(s, at->times);
    p.depth++;
    return p;
}

static void check_properties(struct checking *c, const struct place *at, const struct json *s)
{
    static const char *const frame[] = {"metadata", "kind", "apiVersion"};
    for (const struct json *m = json_first(json_get(s, "properties")); m; m = m->next) {
        struct place p =
            below(at, FIELD_KEY(FIELD(at->path, "properties"), m->key), s);
        for (size_t i = 0; i < 3; i++)
            if ((at->root || flag(s, "x-kubernetes-embedded-resource")) &&
                str_is(m->key, frame[i])) {
                p.in_meta = true;
                if (at->root)
                    p.no_default = arena_printf(c->e->arena, " in top-level %s", frame[i]);
            }
        check(c, p, m);
    }
}

static void check_below(struct checking *c, const struct place *at, const struct json *s)
{
    static const char *const lists[] = {"allOf", "oneOf", "anyOf"};
    const struct json *more = json_get(s, "additionalProperties"), *items = json_get(s, "items");
    struct place p = below(at, FIELD(at->path, "additionalProperties"), s);
    if (at->in_meta)
        p.no_default = " inside additionalProperties applying to object metadata";
    check(c, p, more);
    check_properties(c, at, s);
    p = below(at, FIELD(at->path, "not"), s);
    p.has_rules = false;
    check(c, p, json_get(s, "not"));
    for (size_t k = 0; k < 3; k++) {
        int64_t i = 0;
        for (const struct json *m = json_first(json_get(s, lists[k])); m; m = m->next, i++) {
            p.path = FIELD_AT(FIELD(at->path, lists[k]), i);
            check(c, p, m);
        }
    }
    p = below(at, FIELD(at->path, "items"), s);
    if (!p.loose && !str_is(json_path_str(s, "x-kubernetes-list-type"), "map"))
        p.loose = at->path;
    check(c, p, items);
}

static void check(struct checking *c, struct place at, const struct json *s)
{
    unsigned before = c->e->count;
    if (!json_is(s, JSON_OBJECT) || at.depth > SCHEMA_DEPTH)
        return;
    check_words(c->e, &at, s);
    check_below(c, &at, s);
    check_merging(c->e, at.path, s);
    crd_rules_check(c->e, at.path, s);
    if (at.has_rules && c->e->count == before)
        crd_rules_check_expressions(&c->rules, at.path, s,
                                    at.root || flag(s, "x-kubernetes-embedded-resource"), at.times,
                                    at.loose, &c->costs);
}

/* ---- defaults ---- */

/* in_meta: in an embedded resource's metadata, which is not pruned by the schema. */
static void check_default(struct field_errors *e, const struct zone_files *zones,
                          const struct field *path, const struct json *s, bool root, bool in_meta)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    const struct json *preset = json_get(s, "default");
    const struct crd_node *node;
    if (json_absent(preset))
        return;
    struct json *pruned = json_clone(&scratch, preset);
    if (crd_node_new(&scratch, s, root, &node) < 0) {
        e->arena->failed = true;
        return;
    }
    struct schema_problems unknown = {0};
    crd_prune(&scratch, node, pruned, &unknown);
    if (unknown.count && !in_meta)
        field_invalid(e, path, preset, "must not have unknown fields");
    unsigned before = e->count;
    crd_validate_embedded(e, node, path, preset);
    if (e->count == before)
        crd_validate(e, node, path, preset, NULL);
    if (e->count == before)
        crd_rules_run(e, e, zones, node, path, preset, preset);
    if (e->count == before)
        crd_rules_run(e, e, zones, node, path, preset, NULL);
}

/* Not below additionalProperties, where upstream does not look either. */
static void check_defaults(struct field_errors *e, const struct zone_files *zones,
                           const struct field *path, const struct json *s, bool in_meta, unsigned depth)
{
    if (!json_is(s, JSON_OBJECT) || depth > SCHEMA_DEPTH)
        return;
    check_default(e, zones, FIELD(path, "default"), s, !depth, in_meta);
    check_defaults(e, zones, FIELD(path, "items"), json_get(s, "items"), in_meta, depth + 1);
    for (const struct json *m = json_first(json_get(s, "properties")); m; m = m->next)
        check_defaults(e, zones, FIELD_KEY(FIELD(path, "properties"), m->key), m,
                       in_meta || (str_is(m->key, "metadata") && flag(s, "x-kubernetes-embedded-resource")),
                       depth + 1);
}

void schema_check_all(struct field_errors *e, const struct zone_files *zones,
                      const struct field *path, const struct json *schema)
{
    struct checking c = {.e = e, .rules = {.arena = e->arena}};
    unsigned before = e->count;
    schema_check_structure(e, path, schema);
    if (e->count == before)
        check_defaults(e, zones, path, schema, false, 0);
    check(&c, (struct place){.path = path, .root = true, .has_rules = e->count == before, .times = 1},
          schema);
    crd_errors_add(e, &c.rules);
    crd_rules_check_total(e, path, &c.costs);
}
