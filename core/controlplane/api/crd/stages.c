/* See stages.h. */
#include "controlplane/api/crd/stages.h"

#include "controlplane/api/crd/error_set.h"
#include "controlplane/api/crd/extensions.h"
#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/status.h"
#include "kube/schema/apply/managed.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"

/* Release 0.3.0 checked neither the part that a write ignores nor the metadata in a status. */
static bool is_tolerated(const struct write *w, struct str field)
{
    const bool in_status = str_starts(field, STR("status.")) || str_starts(field, STR("status["));
    if (cstr_eq(w->subresource, "status"))
        return !in_status || str_ends(field, STR(".metadata"));
    return in_status && crd_of(w->resource)->status;
}

static int fail_decoding(struct write *w, const char *why)
{
    const char *kind = schema_resource_kind(w->resource);
    if (!cstr_eq(w->r->url.verb, "patch"))
        return fail_bad_request(w->r, "%s in version \"%s\" cannot be handled as a %s: %s", kind,
                                schema_resource_version(w->resource), kind, why);
    field_invalid_str(&w->errors, FIELD(NULL, "patch"), STR(""), why);
    return fail_invalid(w);
}

static int check_embedded_types(struct write *w, const struct crd_node *root)
{
    struct field_errors found = {.arena = w->a}, stored = {.arena = w->a};
    crd_validate_embedded_types(&found, root, NULL, w->object);
    if (found.count)
        crd_validate_embedded_types(&stored, root, NULL, w->old);
    struct error_set known = error_set_of(&stored);
    for (const struct field_error *f = found.first; f; f = f->next) {
        const char *why = arena_printf(w->a, "%s: %s", f->field, f->message);
        if (w->a->failed)
            return fail_memory(w->r);
        if (!error_set_take(&known, f) && !is_tolerated(w, str_of(f->field)))
            return fail_decoding(w, why);
        request_warn(w->r, "%s", why);
    }
    return 0;
}

static bool changes_nothing(struct write *w)
{
    struct json *managed = managed_detach(w->old);
    const bool same = w->old && json_equal(w->object, w->old);
    managed_attach(w->old, managed);
    return same;
}

int crd_prepare_write(struct write *w)
{
    const struct crd_version *v = crd_of(w->resource);
    struct err err = {0};
    if (w->r->resource == v->scale && !w->applied)
        return 0;
    if (w->applied) {
        const int rc = changes_nothing(w) ? 0 : crd_default_mutated(w->a, v, w->object, &err);
        return rc == -E_NOMEM ? fail_memory(w->r) : rc ? fail_bad_request(w->r, "%s", err.text) : 0;
    }
    const struct crd_node *root = schema_cache_get(v, w->a);
    const int rc = root ? check_embedded_types(w, root) : 0;
    if (root && rc == 0)
        crd_default(w->a, root, w->object);
    return rc;
}

int crd_default_mutated(struct arena *a, const struct crd_version *v, struct json *object,
                        struct err *err)
{
    const struct schema_type *type =
        schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));
    const struct crd_node *root = schema_cache_get(v, a);
    struct json *meta = json_get(object, "metadata");
    const int rc = json_absent(meta) ? 0 : schema_check(a, type, meta, SCHEMA_IGNORE, NULL, err);
    if (rc == 0 && root)
        crd_fill_defaults(a, root, object);
    return a->failed ? -E_NOMEM : rc;
}

void crd_prune_version(struct arena *a, const struct crd_version *v, struct json *object)
{
    const struct crd_node *root = schema_cache_get(v, a);
    if (!root || v->crd->preserves_unknown)
        return;
    crd_prune(a, root, object, NULL);
    crd_drop_nulls(root, object);
}

/* Both are pruned copies of one value, so their lists have the same lengths. */
static void add_missing(struct arena *a, struct json *to, const struct json *from)
{
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(to);
    struct json *element = json_is(to, JSON_ARRAY) ? json_first(to) : NULL;
    for (const struct json *m = json_first(from); m; m = m->next) {
        struct json *same = element ? element : json_index_get(&members, m->key);
        if (same)
            add_missing(a, same, m);
        else if (m->type != JSON_NULL)
            json_index_set(&members, a, m->key, json_clone(a, m));
        element = element ? element->next : NULL;
    }
}

void crd_prune_for_storage(struct arena *a, const struct crd_version *v, struct json *object)
{
    if (v->storage) {
        a->failed |= crd_from_stored(a, v->main, object) < 0;
        return;
    }
    /* With the strategy None, the fields of both versions are stored. */
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = a->cap_bytes};
    struct json *stored = v->crd->webhook ? NULL : json_clone_nodes(&scratch, object);
    crd_prune_version(a, v, object);
    if (stored)
        crd_prune_version(&scratch, &v->crd->versions[v->crd->storage], stored);
    a->failed |= scratch.failed;
    if (stored && !a->failed)
        add_missing(a, object, stored);
}

void crd_reply_removed(struct write *w, struct str encoded, int64_t revision)
{
    const char *version = arena_printf(w->a, "%lld", (long long)revision);
    struct json *object = NULL;
    if (version && json_parse_lazily(w->a, encoded, &object) == 0) {
        json_set_cstr(w->a, object, "kind", schema_resource_kind(w->resource));
        json_set_cstr(w->a, json_get(object, "metadata"), "resourceVersion", version);
    }
    if (!object || w->a->failed)
        fail_memory(w->r);
    else
        reply_tree(w->r, w->status, object);
}
