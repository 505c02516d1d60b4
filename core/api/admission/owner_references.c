/*
 * Half of OwnerReferencesPermissionEnforcement (plugin/pkg/admission/gc): changing an object's
 * owners needs the permission to delete it, because the garbage collector may then do so.
 * blockOwnerDeletion needs no permission on the owner's finalizers: upstream has the plugin off by
 * default, so charts do not grant that.
 */
#include "api/auth/auth.h"
#include "api/object.h"
#include "api/server.h"
#include "api/status.h"
#include "api/write.h"
#include "client/cluster_switch.h"

static int check_delete(struct write *w)
{
    struct buf reason CLEANUP_BUF;
    buf_init(&reason, 1000);
    const char *ns = arena_strndup(w->a, w->ns.p, w->ns.n),
               *name = arena_strndup(w->a, w->name.p, w->name.n);
    if (!ns || !name)
        return fail_memory(w->r);
    struct auth_ask ask = {.user = &w->r->user,
                           .verb = "delete",
                           .is_resource = true,
                           .group = schema_resource_group(w->resource),
                           .version = schema_resource_version(w->resource),
                           .resource = schema_resource_plural(w->resource),
                           .subresource = w->subresource,
                           .ns = ns,
                           .name = name,
                           .path = ""};
    if (auth_allows(w->r, &ask, &reason))
        return 0;
    const char *why =
        arena_printf(w->a, "cannot set an ownerRef on a resource you can't delete: %s, <nil>",
                     buf_len(&reason) ? buf_cstr(&reason) : "");
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

static bool is_enforced(struct write *w)
{
    const struct json *key = json_get(w->api->settings, "owner_change_requires_delete");
    if (!json_absent(key))
        return json_bool(key, true);
    const struct json *namespace = object_load(w->api, w->a, "", "namespaces", STR(""), STR(SWITCH_NAMESPACE), NULL);
    return cluster_switch(namespace, SWITCH_OWNER_CHANGES) != SWITCH_ALWAYS;
}

int admit_owner_references(struct write *w)
{
    const struct json *now = json_path(w->object, "metadata.ownerReferences"),
                      *old = json_path(w->old, "metadata.ownerReferences");
    if (w->is_delete || w->view || cstr_eq(w->subresource, "binding") ||
        (!json_count(now) && !json_count(old)) || (now && old && json_equal(now, old)))
        return 0;
    return w->is_create || !is_enforced(w) ? 0 : check_delete(w); /* who makes an object could as well not make it */
}
