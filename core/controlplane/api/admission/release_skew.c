/* See release_skew.h. That release ignores a pattern with a Unicode class, and fails every
 * evaluation of a CEL expression that has one. */
#include "controlplane/api/admission/release_skew.h"

#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"
#include "kube/cel/regex/regex.h"

/* In a CEL string that is not raw, each backslash is doubled. */
static bool expression_has_class(struct str text)
{
    if (str_find(text, STR("matches")) < 0 && str_find(text, STR("find")) < 0)
        return false;
    for (size_t i = 0; i + 2 < text.n; i++)
        if (regex_has_unicode_class(str_make(text.p + i, 3)))
            return true;
    return false;
}

/* Users' data, which nothing compiles. In `properties`, these are the names of fields. */
static bool is_data(const struct json *parent, const struct json *member)
{
    return !str_is(parent->key, "properties") &&
           (str_is(member->key, "metadata") || str_is(member->key, "opaque") ||
            str_is(member->key, "default") || str_is(member->key, "example") ||
            str_is(member->key, "enum"));
}

static const struct json *find_class(const struct json *j)
{
    const struct json *found = NULL;
    for (const struct json *m = json_first(j); m && !found; m = m->next)
        if (!json_is(m, JSON_STRING))
            found = is_data(j, m) ? NULL : find_class(m);
        else if (str_is(m->key, "pattern"))
            found = regex_has_unicode_class(m->string) ? m : NULL;
        else if (str_is(m->key, "rule") || str_is(m->key, "expression") ||
                 str_ends(m->key, STR("Expression")))
            found = expression_has_class(m->string) ? m : NULL;
    return found;
}

/* Without nodes, nothing reports a version, so the format never rises. */
static bool has_machines(struct write *w)
{
    struct store_snapshot *snapshot;
    const struct str from =
        object_key_of(w->a, "machine.keelson.dev", "nodemachines", STR(""), STR(""));
    const char *to = from.p ? arena_printf(w->a, STR_FMT "~", STR_ARG(from)) : NULL;
    if (!to || store_snapshot_take(w->api->store, &snapshot) < 0)
        return true;
    const bool any = store_snapshot_count(snapshot, from, str_of(to)) > 0;
    store_snapshot_release(snapshot);
    return any;
}

static const struct json *part_with_expressions(const struct write *w, const struct json *object)
{
    const char *group = schema_resource_group(w->resource);
    if (cstr_eq(group, "machine.keelson.dev"))
        return json_path(object, "spec.config.api.authentication");
    const bool whole = cstr_eq(group, "apiextensions.k8s.io") ||
                       cstr_eq(group, "resource.k8s.io") ||
                       cstr_eq(group, "admissionregistration.k8s.io");
    return whole ? object : NULL;
}

int admit_release_skew(struct write *w)
{
    const struct json *part = part_with_expressions(w, w->object);
    if (!part || format_allows(store_format(w->api->store), GATE_UNICODE_CLASSES))
        return 0;
    const struct json *found = find_class(part);
    if (!found || find_class(part_with_expressions(w, w->old)) || !has_machines(w))
        return 0;
    const char *why =
        arena_printf(w->a,
                     "the " STR_FMT " '%.200s' has a Unicode class, and nodes may "
                     "still run release 0.1.0, which has none; finish the upgrade first",
                     STR_ARG(found->key), json_cstr(found));
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}
