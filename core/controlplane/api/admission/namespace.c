/* NamespaceLifecycle: nothing is created in a namespace that is not there or is going. */
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/codec/status_cause.h"

static int fail_terminating(struct write *w)
{
    struct arena *a = &w->r->arena;
    struct json *d = json_new(a, JSON_OBJECT), *cause = json_new(a, JSON_OBJECT);
    const char *why = arena_printf(
        a, "unable to create new content in namespace " STR_FMT " because it is being terminated",
        STR_ARG(w->ns));
    json_set_str(a, d, "name", write_shown_name(w));
    if (schema_resource_group(w->resource)[0])
        json_set_cstr(a, d, "group", schema_resource_group(w->resource));
    json_set_cstr(a, d, "kind", schema_resource_plural(w->resource));
    json_set_cstr(a, cause, "reason", STATUS_CAUSE_NAMESPACE_TERMINATING);
    json_set_cstr(a, cause, "message",
                  arena_printf(a, "namespace " STR_FMT " is being terminated", STR_ARG(w->ns)));
    json_set_cstr(a, cause, "field", "metadata.namespace");
    json_append(a, json_array_at(a, d, "causes"), cause);
    return fail_status(w->r, 403, "Forbidden", d, "%s \"" STR_FMT "\" is forbidden: %s",
                       status_qualified(a, w->resource), STR_ARG(write_shown_name(w)), why ? why : "");
}

/* The stored text is read only if it has the member's name somewhere. */
static bool is_terminating(struct write *w, struct str stored)
{
    if (!w->api->general_path && str_find(stored, STR("\"deletionTimestamp\"")) < 0)
        return false;
    const struct json *ns = object_load_lazily(w->api, w->a, "", "namespaces", STR(""), w->ns);
    return !ns || !json_absent(json_path(ns, "metadata.deletionTimestamp"));
}

int admit_namespace(struct write *w)
{
    if (!w->is_create || !w->ns.n)
        return 0;
    const struct str key = object_key_of(w->a, "", "namespaces", STR(""), w->ns);
    if (!key.p)
        return fail_memory(w->r);
    const struct store_value *ns = store_get(w->api->store, key);
    if (!ns)
        return fail_not_found(w->r, schema_resource_find(STR(""), STR("v1"), STR("namespaces")),
                              w->ns);
    if (is_terminating(w, store_value_bytes(ns)))
        return w->a->failed ? fail_memory(w->r) : fail_terminating(w);
    write_compare(w, key, -1); /* it must still be there when the object is stored */
    return 0;
}
