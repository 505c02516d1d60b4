/* What the merge functions share. See in_place_objects.h. */
#include "controlplane/store/backup/in_place_objects.h"

struct str in_place_key(struct in_place_merge *m, const char *prefix, const char *namespace,
                        const char *name)
{
    const char *key =
        arena_printf(m->arena, "%s%s%s%s", prefix, namespace, namespace[0] ? "/" : "", name);
    return str_of(key ? key : "");
}

struct str in_place_key_of(struct in_place_merge *m, const char *prefix, const struct json *object)
{
    return in_place_key(m, prefix, in_place_namespace_of(object),
                        json_path_cstr(object, "metadata.name"));
}

void in_place_need(struct in_place_merge *m, struct str key)
{
    m->arena->failed |= map_set(&m->needed, key, NULL, NULL) < 0;
}

void in_place_report(struct in_place_merge *m, const char *kind, const struct json *object,
                     const char *outcome)
{
    struct arena *a = m->report_arena;
    const struct str name = in_place_key_of(m, "", object);
    const char *key = arena_printf(m->arena, "%s %s %s", kind, name.p, outcome);
    if (!key || map_has(&m->reported, str_of(key)))
        return;
    m->arena->failed |= map_set(&m->reported, str_of(key), NULL, NULL) < 0;
    struct json *line = json_append(a, m->objects, json_new(a, JSON_OBJECT));
    json_set_cstr(a, line, "kind", kind);
    json_set_str(a, line, "name", name);
    json_set_cstr(a, line, "outcome", outcome);
}

const char *in_place_namespace_of(const struct json *object)
{
    return json_path_cstr(object, "metadata.namespace");
}

bool in_place_is_deleting(const struct json *object)
{
    return !json_absent(json_path(object, "metadata.deletionTimestamp"));
}

bool in_place_is_doomed(struct in_place_merge *m, const struct json *object)
{
    return in_place_is_deleting(object) ||
           in_place_is_deleting(in_place_backup(
               m, in_place_key(m, IN_PLACE_NAMESPACES, "", in_place_namespace_of(object))));
}

bool in_place_same(const struct json *a, const struct json *b, const char *path)
{
    return a && b && json_equal(json_path(a, path), json_path(b, path));
}

const struct json *in_place_controller_of(const struct json *object)
{
    const struct json *owner = json_first(json_path(object, "metadata.ownerReferences"));
    while (owner && !json_path_bool(owner, "controller", false))
        owner = owner->next;
    return owner;
}

void in_place_copy(struct in_place_merge *m, struct json *to, const struct json *from,
                   const char *parent, const char *name)
{
    const struct json *value = json_get(parent ? json_get(from, parent) : from, name);
    if (value)
        json_set(m->arena, parent ? json_object_at(m->arena, to, parent) : to, name,
                 json_clone(m->arena, value));
    else
        json_remove(parent ? json_get(to, parent) : to, name);
}
