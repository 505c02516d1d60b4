/* The stored form of a write's object. See write.h. */
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/crd/stages.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

/* An object that is removed is encoded only for the response. */
static const struct schema_resource *stored_as(const struct write *w)
{
    return w->removes ? w->resource : conversion_storage(w->resource);
}

static int encode(struct write *w)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = w->a->cap_bytes};
    const struct schema_resource *to = stored_as(w);
    struct json *converted;
    buf_clear(&w->stored);
    if (to == w->resource || !crd_of(to)->crd->webhook)
        return object_encode(w->a, to, w->object, &w->stored);
    int rc = conversion_object(w->r, &scratch, w->resource, to, w->object, &converted);
    if (rc < 0)
        return rc;
    crd_prune_version(&scratch, crd_of(to), converted);
    rc = scratch.failed ? -E_NOMEM : object_encode(&scratch, to, converted, &w->stored);
    return rc < 0 ? rc
                  : conversion_stored(w->r, w->resource, buf_str(&w->stored),
                                      w->current ? w->current->mod_revision : 0);
}

/* A write that has waited must not outlive its CRD, nor undo a storage version migration. */
static int check_definition(struct write *w, const struct crd *used)
{
    if (!used->stored || w->removes)
        return 0;
    struct crd *now =
        crd_get(w->api, str_of(used->group), str_of(schema_resource_plural(w->resource)));
    const bool valid =
        now && now->stored && cstr_eq(now->uid, used->uid) && !(w->is_create && now->terminating) &&
        cstr_eq(now->versions[now->storage].name, used->versions[used->storage].name);
    crd_unref(now);
    return valid ? 0
                 : fail_code(
                       w->r, -E_UNAVAILABLE,
                       arena_printf(
                           w->a,
                           "the CustomResourceDefinition %s changed during the request: try again",
                           used->name));
}

int write_encode(struct write *w, void (*resume)(struct api_request *r))
{
    const struct crd_version *custom = crd_of(w->resource);
    int rc = encode(w);
    /* As upstream, an object that fits only without its managedFields is stored without them. */
    if (rc == -E_TOO_LARGE && !w->applied && (custom || !object_converted(w->resource)) &&
        json_remove(json_get(w->object, "metadata"), "managedFields"))
        rc = encode(w);
    if (rc == -E_TOO_LARGE)
        return fail_status(w->r, 413, "RequestEntityTooLarge", NULL,
                           "Request entity too large: limit is %d", (int)LIMIT_OBJECT_BYTES);
    rc = conversion_wait(w->r, w->a->failed ? -E_NOMEM : rc, resume);
    if (rc != 0 || !custom)
        return rc;
    /* A scale is not pruned, a new object loses the default of its status, and what comes from an
     * object of another version has no defaults. */
    if (custom->storage && !w->removes && w->r->resource != custom->scale &&
        (w->is_create ? !custom->status : conversion_is_current(w->resource, w->current_text)))
        schema_cache_note_conforming(custom, buf_str(&w->stored));
    return check_definition(w, custom->crd);
}

struct companion *write_companion(const struct write *w)
{
    return stored_as(w) == w->resource ? companion_new(w->kind, w->object) : NULL;
}
