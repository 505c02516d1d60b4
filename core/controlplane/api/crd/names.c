/*
 * What the API server says about a definition: whether its names were free, and that it is served.
 * Upstream's controllers write this a moment later; here it is part of the write itself, so that a
 * resource is served as soon as its definition is answered.
 */
#include "controlplane/api/catalog.h"
#include "controlplane/api/crd/definition.h"

#include "controlplane/api/crd/list_index.h"
#include "lib/base/map.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

void definition_set_condition(struct write *w, const char *type, bool is, const char *reason,
                              const char *message)
{
    const struct condition_update update = {
        .type = type, .status = condition_status(is), .reason = reason, .message = message,
        .now = w->now};
    condition_set(w->a, json_object_at(w->a, w->object, "status"), &update);
}

/* ---- names ---- */

struct conflict {
    const char *reason; /* NULL: none */
    struct str name;
};

/* The names of the group's other resources. */
struct used_names {
    struct map resources, kinds;
};

static void add_name(struct write *w, struct map *names, const char *name)
{
    w->a->failed |= map_set(names, str_of(name), names, NULL) < 0;
}

static void find_used_names(struct write *w, const struct catalog *group, struct used_names *used)
{
    const struct crd *previous = NULL; /* its versions are adjacent and have the same names */
    for (size_t i = 0; i < group->resource_count; i++) {
        const struct schema_resource *r = group->resources[i];
        const struct crd_version *v = crd_of(r);
        if (schema_resource_subresource(r)[0] || (v && (v->crd == previous || str_is(w->name, v->crd->name))))
            continue;
        previous = v ? v->crd : NULL;
        add_name(w, &used->resources, schema_resource_plural(r));
        add_name(w, &used->resources, schema_resource_singular(r));
        for (const char *const *name = schema_resource_short_names(r); name && *name; name++)
            add_name(w, &used->resources, *name);
        add_name(w, &used->kinds, schema_resource_kind(r));
        add_name(w, &used->kinds, schema_resource_list_kind(r));
    }
}

/* A name, or each of a list; those that it has already are its own. */
static struct str find_taken(const struct map *used, const struct json *wanted, const struct json *had)
{
    const struct json *m = json_is(wanted, JSON_ARRAY) ? json_first(wanted) : wanted;
    CLEANUP_LIST_INDEX struct list_index before = list_index_of(had, NULL);
    for (; m; m = json_is(wanted, JSON_ARRAY) ? m->next : NULL) {
        struct str name = json_str(m);
        if (name.n && !json_equal(had, m) && !list_index_find(&before, m) && map_has(used, name))
            return name;
    }
    return (struct str){NULL, 0};
}

/* Takes over what is free and keeps the rest as it was. The last conflict is told, in upstream's
 * order. */
static struct conflict accept_names(struct write *w, const struct used_names *used,
                                    struct json *accepted)
{
    static const struct {
        const char *name, *reason;
        bool kind;
    } parts[] = {{"plural", "PluralConflict", false},
                 {"singular", "SingularConflict", false},
                 {"shortNames", "ShortNamesConflict", false},
                 {"kind", "KindConflict", true},
                 {"listKind", "ListKindConflict", true},
                 {"categories", NULL, false}};
    const struct json *names = json_path(w->object, "spec.names");
    struct conflict found = {NULL, STR("")};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const struct json *part = json_get(names, parts[i].name);
        struct str taken = {NULL, 0};
        if (parts[i].reason)
            taken = find_taken(parts[i].kind ? &used->kinds : &used->resources, part, json_get(accepted, parts[i].name));
        if (taken.p)
            found = (struct conflict){parts[i].reason, taken};
        else if (part)
            json_set(w->a, accepted, parts[i].name, json_clone(w->a, part));
        else
            json_remove(accepted, parts[i].name);
    }
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i += 3) /* plural, kind */
        if (!json_get(accepted, parts[i].name))
            json_set_cstr(w->a, accepted, parts[i].name, "");
    return found;
}

bool definition_is_established(const struct json *object)
{
    const struct json *list = json_path(object, "status.conditions");
    for (const struct json *c = json_first(list); c; c = c->next)
        if (str_is(json_path_str(c, "type"), "Established"))
            return str_is(json_path_str(c, "status"), "True");
    return false;
}

void definition_settle_names(struct write *w)
{
    struct catalog all;
    struct json *status = json_object_at(w->a, w->object, "status"),
                *accepted = json_object_at(w->a, status, "acceptedNames");
    if (!accepted || catalog_of_group(w->api, w->a, json_path_str(w->object, "spec.group"), &all) < 0)
        return;
    struct used_names used = {0};
    find_used_names(w, &all, &used);
    struct conflict c = accept_names(w, &used, accepted);
    map_done(&used.resources, NULL);
    map_done(&used.kinds, NULL);
    bool established = definition_is_established(w->object);
    if (c.reason) {
        const char *text = arena_printf(w->a, "\"" STR_FMT "\" is already in use", STR_ARG(c.name));
        definition_set_condition(w, "NamesAccepted", false, c.reason, text ? text : "");
        if (!established)
            definition_set_condition(w, "Established", false, "NotAccepted",
                                     "not all names are accepted");
        return;
    }
    definition_set_condition(w, "NamesAccepted", true, "NoConflicts", "no conflicts found");
    if (!established)
        definition_set_condition(w, "Established", true, "InitialNamesAccepted",
                                 "the initial names have been accepted");
}
