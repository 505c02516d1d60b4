/* See resource_list.h. */
#include "controlplane/api/aggregate/resource_list.h"

#include "lib/base/limits.h"
#include "lib/base/map.h"

struct conversion {
    struct arena *arena;
    struct schema_group_version gv;
    struct json *resources;
    struct map by_name;
};

static void copy_strings(struct arena *a, struct json *to, const struct json *from, const char *key)
{
    for (const struct json *m = json_first(json_get(from, key)); m; m = m->next)
        json_append(a, json_array_at(a, to, key), json_new_str(a, json_str(m)));
}

/* from NULL: an empty kind and no verbs. */
static void set_kind_and_verbs(const struct conversion *c, struct json *to, const struct json *from)
{
    struct arena *a = c->arena;
    struct json *kind = json_object_at(a, to, "responseKind");
    const bool implied = json_path_str(from, "kind").n && !json_path_str(from, "version").n &&
                         !json_path_str(from, "group").n;
    json_set_cstr(a, kind, "group", implied ? c->gv.group : json_path_cstr(from, "group"));
    json_set_cstr(a, kind, "version", implied ? c->gv.version : json_path_cstr(from, "version"));
    json_set_str(a, kind, "kind", json_path_str(from, "kind"));
    json_set(a, to, "verbs", json_new(a, JSON_ARRAY));
    copy_strings(a, to, from, "verbs");
}

static struct json *resource_named(struct conversion *c, struct str name)
{
    struct arena *a = c->arena;
    struct json *resource = map_get(&c->by_name, name);
    if (resource)
        return resource;
    resource = json_append(a, c->resources, json_new(a, JSON_OBJECT));
    json_set_str(a, resource, "resource", name);
    json_set_cstr(a, resource, "singularResource", "");
    set_kind_and_verbs(c, resource, NULL);
    a->failed |= map_set(&c->by_name, name, resource, NULL) < 0;
    return resource;
}

static void add(struct conversion *c, const struct json *from)
{
    struct arena *a = c->arena;
    struct str subresource = json_path_str(from, "name"), name;
    if (!str_split(&subresource, '/', &name) || !name.n)
        return;
    struct json *to = resource_named(c, name);
    if (!subresource.p || !json_get(to, "scope"))
        json_set_cstr(a, to, "scope",
                      json_path_bool(from, "namespaced", false) ? "Namespaced" : "Cluster");
    if (subresource.p) {
        to = json_append(a, json_array_at(a, to, "subresources"), json_new(a, JSON_OBJECT));
        json_set_str(a, to, "subresource", subresource);
    } else {
        json_set_str(a, to, "singularResource", json_path_str(from, "singularName"));
        copy_strings(a, to, from, "shortNames");
        copy_strings(a, to, from, "categories");
    }
    set_kind_and_verbs(c, to, from);
}

int resource_list_convert(struct str document, struct schema_group_version gv, struct buf *out,
                          struct err *err)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct json *list;
    const int rc = json_parse(&a, document, NULL, &list, err);
    if (rc < 0)
        return rc;
    if (!json_is(list, JSON_OBJECT))
        return err_set(err, E_SYNTAX, "the response is not an APIResourceList");
    struct conversion c = {.arena = &a, .gv = gv, .resources = json_new(&a, JSON_ARRAY)};
    for (const struct json *m = json_first(json_get(list, "resources")); m && !a.failed;
         m = m->next)
        add(&c, m);
    map_done(&c.by_name, NULL);
    json_write(out, c.resources);
    return a.failed || out->failed ? err_set(err, E_NOMEM, "its resources do not fit in memory")
                                   : 0;
}
