/* The behaviour of custom objects: what a kind of the tables has in a file of its own. */
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/crd/node.h"
#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/crd/validate.h"
#include "controlplane/api/server.h"
#include "lib/base/limits.h"

#include "controlplane/api/crd/apply_schema.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/names.h"

static const struct crd_version *version_of(const struct write *w)
{
    return crd_of(w->resource);
}

static int check_metadata(struct arena *a, struct json *object, enum schema_validation mode,
                          struct schema_problems *problems, struct err *err)
{
    const struct schema_type *type =
        schema_type_find(STR("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));
    struct json *meta = json_get(object, "metadata");
    if (json_absent(meta)) {
        json_remove(object, "metadata");
        return 0;
    }
    struct schema_problems own = {0};
    int rc = schema_check(a, type, meta, mode == SCHEMA_STRICT ? SCHEMA_WARN : mode, &own, err);
    for (const struct schema_problem *p = own.first; p && problems; p = p->next) {
        struct str text = str_of(p->text), field = STR("unknown field \"");
        bool unknown = str_starts(text, field);
        struct str rest = unknown ? str_make(text.p + field.n, text.n - field.n) : text;
        schema_problem_add(a, problems, "%s" STR_FMT, unknown ? "unknown field \"metadata." : "",
                           STR_ARG(rest));
    }
    return rc;
}

int crd_check(struct arena *a, const struct schema_resource *res, struct json *object,
              enum schema_validation mode, struct schema_problems *problems, struct err *err)
{
    const struct crd_version *v = crd_of(res);
    if (!v)
        return 0;
    int rc = check_metadata(a, object, mode, problems, err);
    if (rc < 0)
        return rc;
    const struct crd_node *root = schema_cache_get(v, a);
    if (root && !v->crd->preserves_unknown)
        crd_prune(a, root, object, problems);
    if (mode == SCHEMA_STRICT && problems && problems->count) {
        const char *text = schema_problems_text(a, problems);
        return err_set(err, E_BAD_REQUEST, "%s", text ? text : "");
    }
    return a->failed ? -E_NOMEM : 0;
}

int crd_from_stored(struct arena *a, const struct schema_resource *res, struct json *object)
{
    const struct crd_version *v = crd_of(res);
    const struct crd_node *root = schema_cache_get(v, a);
    if (root && !v->crd->preserves_unknown)
        crd_prune(a, root, object, NULL);
    if (root)
        crd_default(a, root, object);
    return a->failed ? -E_NOMEM : 0;
}

struct apply_node crd_apply_node(struct arena *a, const struct schema_resource *res)
{
    const struct crd_version *v = crd_of(res);
    const struct crd_node *root = v ? schema_cache_get(v, a) : NULL;
    return v ? crd_apply_schema(root) : apply_node_of_type(schema_resource_type(res));
}

/* ---- the kind ---- */

static void prepare_create(struct write *w)
{
    if (version_of(w)->status)
        json_remove(w->object, "status");
}

/* All but metadata, and status where that is a subresource. */
static bool is_content(const struct write *w, const struct json *member)
{
    return !str_is(member->key, "metadata") && !(version_of(w)->status && str_is(member->key, "status"));
}

static bool same_content(const struct write *w)
{
    CLEANUP_JSON_INDEX struct json_index before = json_index_of(w->old);
    uint32_t unmatched = 0;
    for (const struct json *m = json_first(w->old); m; m = m->next)
        unmatched += is_content(w, m);
    for (const struct json *m = json_first(w->object); m; m = m->next) {
        if (!is_content(w, m))
            continue;
        if (!json_equal(m, json_index_get(&before, m->key)))
            return false;
        unmatched--;
    }
    return unmatched == 0;
}

static void prepare_update(struct write *w)
{
    if (!cstr_eq(w->subresource, "status"))
        json_set_i64(w->a, json_get(w->object, "metadata"), "generation",
                     json_path_i64(w->old, "metadata.generation", 0) + !same_content(w));
}

/* False if that changes nothing. */
static bool prune_and_default(struct write *w)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = w->a->cap_bytes};
    const struct json *before = json_clone_nodes(&scratch, w->object);
    w->a->failed |= crd_from_stored(w->a, w->resource, w->object) < 0 || scratch.failed;
    if (w->is_create)
        prepare_create(w);
    return !w->a->failed && !json_equal(before, w->object);
}

/* Release 0.3.0 pruned and defaulted every object before it validated it. If that makes an invalid
 * one valid, its errors are only warnings. */
static void validate(struct write *w)
{
    const bool has_other_errors = w->errors.count > 0;
    crd_validate_write(w);
    if (has_other_errors || !w->errors.last || strstr(w->errors.last->message, "out of cost budget") ||
        !prune_and_default(w))
        return;
    const struct field_errors unpruned = w->errors;
    w->errors = (struct field_errors){.arena = w->a};
    crd_validate_write(w);
    if (w->errors.count) {
        w->errors = unpruned;
        return;
    }
    for (const struct field_error *f = unpruned.first; f; f = f->next)
        if (!strstr(f->message, "rules were not checked"))
            request_warn(w->r, "%s: %s (accepted after removing nulls and unknown fields; Kubernetes rejects it)",
                         f->field, f->message);
    if (!w->is_create)
        prepare_update(w);
}

static void validate_create(struct write *w)
{
    if (w->is_create)
        validate(w);
}

static int commit(struct write *w)
{
    if (!w->is_create || !version_of(w)->crd->terminating)
        return 0;
    return fail_status(w->r, 405, "MethodNotAllowed", NULL,
                       "create not allowed while custom resource definition is terminating");
}

static void select_fields(struct crd_version *v, struct arena *a, const struct json *fields)
{
    uint32_t n = 0, count = json_count(fields);
    struct kind_field *out = arena_zalloc(a, (count + 1) * sizeof *out);
    if (!out)
        return;
    for (const struct json *f = json_first(fields); f; f = f->next) {
        const char *path = json_path_cstr(f, "jsonPath");
        path += path[0] == '.';
        out[n++] = (struct kind_field){SELECTABLE(path)};
    }
    v->kind.fields = out;
}

void crd_kind_init(struct crd_version *v, struct arena *a)
{
    v->kind = (struct kind){
        .group = v->names.group,
        .resource = v->names.plural,
        .flags = KIND_GENERATION | KIND_CONDITIONAL | (v->status ? KIND_STATUS | KIND_STATUS_ONLY : 0),
        .prepare_create = prepare_create,
        .prepare_update = prepare_update,
        .validate = validate_create,
        .validate_update = validate,
        .commit = commit,
        .form = (uint64_t)v->crd->revision * LIMIT_JSON_NODES + v->crd->version_count,
    };
    select_fields(v, a, v->selectable);
}
