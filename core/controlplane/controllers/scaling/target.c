/* See target.h. */
#include "controlplane/controllers/scaling/target.h"

#include "lib/base/limits.h"
#include "lib/codec/names.h"
#include "kube/schema/schema.h"
#include "lib/net/url.h"

struct kind_wanted {
    struct arena *a;
    struct str group;
    const char *kind, *version, *plural;
    bool scaled; /* it must have a scale */
};

static bool look_at_definition(void *ctx, struct object *o)
{
    struct kind_wanted *k = ctx;
    const struct json *spec = json_get(object_json(o, k->a), "spec");
    if (!str_eq(json_path_str(spec, "group"), k->group) || !cstr_eq(json_path_cstr(spec, "names.kind"), k->kind))
        return true;
    k->plural = json_path_cstr(spec, "names.plural");
    k->version = k->scaled ? NULL : "";
    for (struct json *v = json_first(json_get(spec, "versions")); v; v = v->next)
        if (json_path_bool(v, "served", false) && json_path(v, "subresources.scale"))
            k->version = json_path_cstr(v, "name");
    return false;
}

static void index_kind(const struct json *definition, void (*emit)(void *, const char *), void *arg)
{
    emit(arg, json_path_cstr(definition, "spec.names.kind"));
}

int scaling_definitions(struct ctl_unit *u, struct cache **ret_cache)
{
    int rc = ctl_unit_cache(u, SCALING_DEFINITIONS, ret_cache);
    return rc < 0 ? rc : cache_index_add(*ret_cache, "kind", index_kind);
}

static struct str group_of(const struct json *reference)
{
    struct str version = json_path_str(reference, "apiVersion"), group = STR("");
    if (str_find_byte(version, '/') >= 0)
        str_split(&version, '/', &group);
    return group;
}

bool scaling_same(const struct json *a, const struct json *b)
{
    return str_eq(json_path_str(a, "name"), json_path_str(b, "name")) &&
           str_eq(json_path_str(a, "kind"), json_path_str(b, "kind")) && str_eq(group_of(a), group_of(b));
}

static void search(struct kind_wanted *k, const struct cache *definitions, const struct json *reference)
{
    k->kind = json_path_cstr(reference, "kind");
    k->group = group_of(reference);
    for (size_t i = 0; i < schema_resource_count() && !k->version; i++) {
        const struct schema_resource *r = schema_resource_at(i);
        if (cstr_eq(schema_resource_subresource(r), k->scaled ? "scale" : "") && str_is(k->group, schema_resource_group(r)) &&
            cstr_eq(schema_resource_kind(schema_resource_main(r)), k->kind)) {
            k->version = schema_resource_version(r);
            k->plural = schema_resource_plural(r);
        }
    }
    if (!k->version)
        cache_index_each(definitions, "kind", k->kind, look_at_definition, k);
}

static char *scale_of(struct arena *a, const char *group_version, const char *ns, const char *plural,
                      const struct json *reference)
{
    struct buf name CLEANUP_BUF;
    buf_init(&name, LIMIT_BODY_BYTES);
    url_encode(&name, json_path_str(reference, "name"));
    if (!group_version || name.failed)
        return NULL;
    return arena_printf(a, "%s/namespaces/%s/%s/%s/scale", group_version, ns, plural, buf_cstr(&name));
}

char *scaling_path(struct arena *a, const struct cache *definitions, const char *ns, const struct json *reference)
{
    struct kind_wanted k = {.a = a, .scaled = true};
    search(&k, definitions, reference);
    if (!k.version)
        return NULL;
    return scale_of(a, arena_printf(a, "%s" STR_FMT "/%s", k.group.n ? "/apis/" : "/api", STR_ARG(k.group), k.version), ns,
                    k.plural, reference);
}

char *scaling_discovery_path(struct arena *a, const struct json *reference)
{
    struct str version = json_path_str(reference, "apiVersion"), group = {0};
    if (!str_split(&version, '/', &group) || !version.n || names_dns1123_subdomain(group) || names_dns1123_label(version))
        return NULL;
    return arena_printf(a, "/apis/%s", json_path_cstr(reference, "apiVersion"));
}

char *scaling_discovered_path(struct arena *a, const struct json *list, const char *ns, const struct json *reference)
{
    for (const struct json *r = json_first(json_get(list, "resources")); r; r = r->next)
        if (str_eq(json_path_str(r, "kind"), json_path_str(reference, "kind")) && !names_dns1123_label(json_path_str(r, "name")))
            return scale_of(a, scaling_discovery_path(a, reference), ns, json_path_cstr(r, "name"), reference);
    return NULL;
}

char *scaling_resource(struct arena *a, const struct cache *definitions, const struct json *reference)
{
    struct kind_wanted k = {.a = a};
    search(&k, definitions, reference);
    return !k.version ? NULL : arena_printf(a, "%s%s" STR_FMT, k.plural, k.group.n ? "." : "", STR_ARG(k.group));
}

static const char *target_of(char to[LABELS_VALUE], const struct json *tree)
{
    return labels_value(to, json_path_cstr(tree, "metadata.namespace"), STR("name"),
                        json_path_str(tree, "spec.scaleTargetRef.name"));
}

void scaling_index(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    char value[LABELS_VALUE];
    emit(arg, target_of(value, tree));
}

void scaling_each(const struct cache *c, const struct json *scaler, bool (*fn)(void *ctx, struct object *o), void *ctx)
{
    char value[LABELS_VALUE];
    cache_index_each(c, "target", target_of(value, scaler), fn, ctx);
}
