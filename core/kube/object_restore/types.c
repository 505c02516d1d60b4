/* See types.h. */
#include "kube/object_restore/types.h"

#include "kube/schema/gateway_api.h"
#include "kube/schema/schema.h"

enum { NAME_MAX_BYTES = 4096 };

/* "NAME.GROUP", or "NAME" in the core group. */
static struct str qualify(struct buf *out, struct str name, struct str group)
{
    buf_init(out, NAME_MAX_BYTES);
    buf_append_str(out, name);
    if (group.n) {
        buf_putc(out, '.');
        buf_append_str(out, group);
    }
    return buf_str(out);
}

struct restore_type *restore_types_get(struct restore_types *t, struct str group, struct str plural)
{
    CLEANUP_BUF struct buf text = {0};
    const struct str name = qualify(&text, plural, group);
    if (text.failed)
        return NULL;
    struct restore_type *type = map_get(&t->by_name, name);
    if (type || !(type = arena_alloc(t->arena, sizeof *type)))
        return type;
    *type = (struct restore_type){.name = arena_str(t->arena, name).p,
                                  .group = arena_str(t->arena, group).p,
                                  .plural = arena_str(t->arena, plural).p,
                                  .custom = true};
    return t->arena->failed || map_set(&t->by_name, name, type, NULL) < 0 ? NULL : type;
}

static int set_kind(struct restore_types *t, struct restore_type *type, struct str kind)
{
    CLEANUP_BUF struct buf text = {0};
    const struct str key = qualify(&text, kind, str_of(type->group));
    type->kind = arena_str(t->arena, kind).p;
    return t->arena->failed || text.failed ? -E_NOMEM : map_set(&t->by_kind, key, type, NULL);
}

int restore_types_define(struct restore_types *t, const struct json *crd)
{
    struct arena *a = t->arena;
    const struct json *spec = json_get(crd, "spec"), *names = json_get(spec, "names");
    struct restore_type *type =
        restore_types_get(t, json_path_str(spec, "group"), json_path_str(names, "plural"));
    if (!type || !type->custom)
        return type ? 0 : -E_NOMEM;
    type->namespaced = str_is(json_path_str(spec, "scope"), "Namespaced");
    type->converts = str_is(json_path_str(spec, "conversion.strategy"), "Webhook");
    type->versions = json_new(a, JSON_ARRAY);
    type->aliases = json_new(a, JSON_ARRAY);
    for (int storage = 1; storage >= 0; storage--)
        for (const struct json *v = json_first(json_get(spec, "versions")); v; v = v->next)
            if (json_path_bool(v, "served", false) &&
                json_path_bool(v, "storage", false) == storage)
                json_append(a, type->versions, json_new_str(a, json_path_str(v, "name")));
    json_append(a, type->aliases, json_new_str(a, json_path_str(names, "singular")));
    for (const struct json *n = json_first(json_get(names, "shortNames")); n; n = n->next)
        json_append(a, type->aliases, json_new_str(a, json_str(n)));
    return set_kind(t, type, json_path_str(names, "kind"));
}

/* Of several versions the first is the preferred one, which is also the one that is stored. */
static int add_built_in(struct restore_types *t, const struct schema_resource *r)
{
    struct arena *a = t->arena;
    struct restore_type *type =
        restore_types_get(t, str_of(schema_resource_group(r)), str_of(schema_resource_plural(r)));
    if (!type || type->kind)
        return type ? 0 : -E_NOMEM;
    type->custom = false;
    type->namespaced = schema_resource_namespaced(r);
    type->versions = json_new(a, JSON_ARRAY);
    type->aliases = json_new(a, JSON_ARRAY);
    json_append(a, type->versions, json_new_cstr(a, schema_resource_version(r)));
    for (const char *const *n = schema_resource_short_names(r); *n; n++)
        json_append(a, type->aliases, json_new_cstr(a, *n));
    return set_kind(t, type, str_of(schema_resource_kind(r)));
}

int restore_types_init(struct restore_types *t, struct arena *a)
{
    int rc = 0;
    *t = (struct restore_types){.arena = a};
    for (size_t i = 0; i < schema_resource_count() && rc == 0; i++)
        if (!schema_resource_subresource(schema_resource_at(i))[0])
            rc = add_built_in(t, schema_resource_at(i));
    for (size_t i = 0; i < GATEWAY_API_KINDS && rc == 0; i++)
        rc = restore_types_define(t, gateway_api_definition(a, i, false));
    return rc;
}

void restore_types_done(struct restore_types *t)
{
    map_done(&t->by_name, NULL);
    map_done(&t->by_kind, NULL);
}

const struct restore_type *restore_types_of_reference(const struct restore_types *t,
                                                      const struct json *reference)
{
    CLEANUP_BUF struct buf text = {0};
    const struct str api_version = json_path_str(reference, "apiVersion");
    const ptrdiff_t slash = str_find_byte(api_version, '/');
    const struct str key = qualify(&text, json_path_str(reference, "kind"),
                                   str_make(api_version.p, slash < 0 ? 0 : (size_t)slash));
    return text.failed ? NULL : map_get(&t->by_kind, key);
}

bool restore_type_matches(const struct restore_type *type, struct str word)
{
    struct str group = word, name;
    if (!str_split(&group, '.', &name) || !name.n || (group.p && !str_is(group, type->group)))
        return false;
    for (const struct json *alias = json_first(type->aliases); alias; alias = alias->next)
        if (str_eq_nocase(name, json_str(alias)))
            return true;
    return str_eq_nocase(name, str_of(type->plural)) || str_eq_nocase(name, str_of(type->kind));
}

const char *restore_type_version(const struct restore_type *type, struct str stored_api_version)
{
    const struct json *first = json_first(type->versions);
    struct str version = stored_api_version, group;
    if (!first)
        return NULL;
    if (!str_split(&version, '/', &group) || !version.n)
        return json_cstr(first);
    for (const struct json *v = first; v; v = v->next)
        if (str_eq(json_str(v), version))
            return json_cstr(v);
    return type->converts ? NULL : json_cstr(first);
}
