/*
 * Half of OwnerReferencesPermissionEnforcement (plugin/pkg/admission/gc): changing an object's
 * owners needs the permission to delete it, because the garbage collector may then do so.
 * blockOwnerDeletion needs no permission on the owner's finalizers: upstream has the plugin off by
 * default, so charts do not grant that. Under envtest, the plugin is off or whole.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/catalog.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "kube/machine_api/cluster_switch.h"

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

static bool blocks(const struct json *references, struct str uid)
{
    for (const struct json *r = json_first(references); r; r = r->next)
        if (str_eq(json_path_str(r, "uid"), uid) && json_path_bool(r, "blockOwnerDeletion", false))
            return true;
    return false;
}

static const struct schema_resource *resource_of(struct write *w, const struct json *reference)
{
    struct str version = json_path_str(reference, "apiVersion"), group = STR("");
    struct catalog all;
    if (str_find_byte(version, '/') >= 0)
        str_split(&version, '/', &group);
    if (catalog_of_group(w->api, w->a, group, &all) < 0)
        return NULL;
    for (size_t i = 0; i < all.resource_count; i++) {
        const struct schema_resource *r = all.resources[i];
        if (str_is(version, schema_resource_version(r)) && !schema_resource_subresource(r)[0] &&
            str_is(json_path_str(reference, "kind"), schema_resource_kind(r)))
            return r;
    }
    return NULL;
}

static int check_finalizers(struct write *w, const struct json *reference)
{
    const struct schema_resource *owner = resource_of(w, reference);
    struct auth_ask ask = {.user = &w->r->user,
                           .verb = "update",
                           .is_resource = true,
                           .group = owner ? schema_resource_group(owner) : "*",
                           .version = owner ? schema_resource_version(owner) : "*",
                           .resource = owner ? schema_resource_plural(owner) : "*",
                           .subresource = "finalizers",
                           .ns = owner && schema_resource_namespaced(owner)
                                     ? arena_strndup(w->a, w->ns.p, w->ns.n)
                                     : "",
                           .name = json_path_cstr(reference, "name"),
                           .path = ""};
    if (w->a->failed)
        return fail_memory(w->r);
    if (auth_allows(w->r, &ask, NULL))
        return 0;
    const char *why =
        owner ? "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't "
                "set finalizers on: , <nil>"
              : arena_printf(w->a,
                             "cannot set blockOwnerDeletion in this case because cannot find "
                             "RESTMapping for APIVersion %s Kind %s",
                             json_path_cstr(reference, "apiVersion"),
                             json_path_cstr(reference, "kind"));
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

static bool is_enforced(struct write *w)
{
    if (w->api->envtest)
        return true;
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
    int rc = w->is_create || !is_enforced(w) ? 0 : check_delete(w); /* who makes an object could as well not make it */
    for (const struct json *r = w->api->envtest ? json_first(now) : NULL; r && rc == 0; r = r->next)
        if (json_path_bool(r, "blockOwnerDeletion", false) && !blocks(old, json_path_str(r, "uid")))
            rc = check_finalizers(w, r);
    return rc;
}
