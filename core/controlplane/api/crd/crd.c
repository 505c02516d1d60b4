/* One definition. See crd.h. */
#include "controlplane/api/catalog.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/crd/schema_cache.h"
#include "lib/base/mem.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/time.h"
#include "kube/schema/gateway_api.h"

struct crd *crd_ref(struct crd *c)
{
    c->refs++;
    return c;
}

void crd_unref(struct crd *c)
{
    if (!c || --c->refs)
        return;
    if (c->hook)
        c->drop_hook(c->hook);
    for (size_t i = 0; i < c->version_count; i++)
        schema_cache_remove(&c->versions[i]);
    store_value_unref(c->stored);
    arena_done(&c->arena);
    mem_free(c);
}

/* ---- from the stored form ---- */

static const char *copy_text(struct arena *a, const struct json *j, const char *path)
{
    const char *text = arena_strdup(a, json_path_cstr(j, path));
    return text ? text : "";
}

static const char *const *names_of(struct arena *a, const struct json *list)
{
    const char **names = arena_alloc(a, (json_count(list) + 1) * sizeof *names);
    size_t n = 0;
    if (!names)
        return NULL;
    for (const struct json *m = json_first(list); m; m = m->next)
        names[n++] = arena_strdup(a, json_cstr(m));
    names[n] = NULL;
    return names;
}

static bool condition_is(const struct json *object, const char *type)
{
    for (const struct json *m = json_first(json_path(object, "status.conditions")); m; m = m->next)
        if (str_is(json_path_str(m, "type"), type))
            return str_is(json_path_str(m, "status"), "True");
    return false;
}

static bool has_finalizer(const struct json *object)
{
    const struct json *list = json_path(object, "metadata.finalizers");
    for (const struct json *m = json_first(list); m; m = m->next)
        if (str_is(json_str(m), CRD_FINALIZER))
            return true;
    return false;
}

/* What may change without making it another one. */
static void read_state(struct crd *c, const struct json *object)
{
    const struct json *m = json_first(json_path(object, "status.conditions"));
    while (m && !str_is(json_path_str(m, "type"), "NamesAccepted"))
        m = m->next;
    c->refused = !c->terminating && (!m || str_is(json_path_str(m, "status"), "False"));
    c->goes = c->terminating && has_finalizer(object);
    c->deleted_us = time_text_ms(json_path_str(object, "metadata.deletionTimestamp"), 0) * 1000;
}

/* The best of the served versions that are not deprecated, or "". */
static struct str best_version(const struct json *versions)
{
    struct str best = STR("");
    for (const struct json *v = json_first(versions); v; v = v->next)
        if (json_path_bool(v, "served", false) && !json_path_bool(v, "deprecated", false) &&
            (!best.n || catalog_compare_versions(json_path_str(v, "name"), best) < 0))
            best = json_path_str(v, "name");
    return best;
}

static const char *deprecation_of(struct crd *c, struct str next, const struct json *v)
{
    const char *own = json_path_cstr(v, "deprecationWarning"),
               *kind = c->versions[c->version_count].names.kind;
    struct str name = json_path_str(v, "name");
    if (!json_path_bool(v, "deprecated", false))
        return NULL;
    if (own[0])
        return arena_strdup(&c->arena, own);
    const char *text = arena_printf(&c->arena, "%s/" STR_FMT " %s is deprecated", c->group,
                                    STR_ARG(name), kind);
    return !next.n || catalog_compare_versions(next, name) >= 0 || !text
               ? text
               : arena_printf(&c->arena, "%s; use %s/" STR_FMT " %s", text, c->group, STR_ARG(next),
                              kind);
}

/* "com.example.v1.Widget" */
static const char *type_name_of(struct arena *a, const char *group, const char *version,
                                const char *kind)
{
    struct buf name CLEANUP_BUF;
    struct str rest = str_of(group);
    buf_init(&name, 1024);
    while (rest.n) {
        size_t at = rest.n;
        while (at > 0 && rest.p[at - 1] != '.')
            at--;
        buf_append(&name, rest.p + at, rest.n - at);
        buf_putc(&name, '.');
        rest.n = at ? at - 1 : 0;
    }
    buf_printf(&name, "%s.%s", version, kind);
    return arena_strdup(a, buf_cstr(&name));
}

static int add_version(struct crd *c, const struct json *spec, const struct json *accepted,
                       const struct json *j, struct str best)
{
    struct crd_version *v = &c->versions[c->version_count];
    struct arena *a = &c->arena;
    v->crd = c;
    v->name = copy_text(a, j, "name");
    v->served = json_path_bool(j, "served", false);
    v->storage = json_path_bool(j, "storage", false);
    v->has_schema = json_path(j, CRD_SCHEMA_PATH) != NULL;
    v->subresources = json_clone(a, json_get(j, "subresources"));
    v->selectable = json_clone(a, json_get(j, "selectableFields"));
    v->names = (struct schema_runtime_names){
        .group = c->group,
        .version = v->name,
        .plural = copy_text(a, spec, "names.plural"),
        .singular = copy_text(a, accepted, "singular"),
        .kind = copy_text(a, spec, "names.kind"),
        .list_kind = copy_text(a, accepted, "listKind"),
        .short_names = c->version_count ? c->versions[0].names.short_names : names_of(a, json_get(accepted, "shortNames")),
        .categories = c->version_count ? c->versions[0].names.categories : names_of(a, json_get(accepted, "categories")),
        .namespaced = c->namespaced,
        .type_name = type_name_of(a, c->group, v->name, json_path_cstr(spec, "names.kind")),
        .columns = json_clone(a, json_get(j, "additionalPrinterColumns")),
        .owner = v,
    };
    v->deprecation = deprecation_of(c, best, j);
    int rc = schema_runtime_new(a, &v->names, NULL, NULL, &v->main);
    if (rc == 0 && json_is(json_get(v->subresources, "status"), JSON_OBJECT))
        rc = schema_runtime_new(a, &v->names, v->main, "status", &v->status);
    if (rc == 0 && json_is(json_get(v->subresources, "scale"), JSON_OBJECT))
        rc = schema_runtime_new(a, &v->names, v->main, "scale", &v->scale);
    if (v->storage)
        c->storage = c->version_count;
    c->version_count++;
    crd_kind_init(v, a);
    return a->failed ? -E_NOMEM : rc;
}

/* What a served definition depends on: the rest of its status and metadata may change. */
static int digest_of(const struct json *object, uint8_t ret[SHA256_BYTES])
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, 2 * (size_t)LIMIT_OBJECT_BYTES);
    json_write(&text, json_get(object, "spec"));
    json_write(&text, json_path(object, "status.acceptedNames"));
    buf_printf(&text, "%d%d %s", condition_is(object, "Established"),
               !json_absent(json_path(object, "metadata.deletionTimestamp")),
               json_path_cstr(object, "metadata.uid"));
    if (text.failed)
        return -E_NOMEM;
    sha256_of(buf_str(&text), ret);
    return 0;
}

static int fill(struct crd *c, const struct json *object)
{
    const struct json *spec = json_get(object, "spec"),
                      *accepted = json_path(object, "status.acceptedNames");
    c->name = copy_text(&c->arena, object, "metadata.name");
    c->uid = copy_text(&c->arena, object, "metadata.uid");
    c->group = copy_text(&c->arena, spec, "group");
    c->namespaced = str_is(json_path_str(spec, "scope"), "Namespaced");
    c->preserves_unknown = json_path_bool(spec, "preserveUnknownFields", false);
    if (str_is(json_path_str(spec, "conversion.strategy"), "Webhook"))
        c->webhook = json_clone(&c->arena, json_path(spec, "conversion.webhook"));
    c->established = condition_is(object, "Established");
    c->terminating = !json_absent(json_path(object, "metadata.deletionTimestamp"));
    const struct json *versions = json_get(spec, "versions");
    if (!json_count(versions))
        return -E_INVALID;
    c->versions = arena_zalloc(&c->arena, json_count(versions) * sizeof *c->versions);
    if (!c->versions)
        return -E_NOMEM;
    const struct str best = best_version(versions);
    for (const struct json *v = json_first(versions); v; v = v->next) {
        int rc = add_version(c, spec, accepted, v, best);
        if (rc < 0)
            return rc;
    }
    return 0;
}

/* scratch: holds the object, which nothing refers to afterwards. */
static int make(struct schema_cache *schemas, const struct json *object, const struct arena *scratch,
                int64_t revision, struct crd **ret)
{
    struct crd *c = scratch->failed ? NULL : mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->refs = 1;
    c->revision = revision;
    c->schemas = schemas;
    arena_init(&c->arena, LIMIT_REQUEST_ARENA);
    int rc = fill(c, object);
    if (c->arena.failed || scratch->failed)
        rc = -E_NOMEM;
    if (rc < 0)
        crd_unref(c);
    else
        *ret = c;
    return rc;
}

int crd_new(struct schema_cache *schemas, struct store_value *stored, struct crd *previous,
            struct crd **ret)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    uint8_t digest[SHA256_BYTES];
    struct json *object;
    struct crd *c;
    int rc = json_parse_lazily(&scratch, store_value_bytes(stored), &object);
    if (rc < 0 || (rc = digest_of(object, digest)) < 0)
        return rc == -E_NOMEM ? rc : -E_INVALID;
    if (previous && memcmp(previous->digest, digest, sizeof digest) == 0)
        c = crd_ref(previous);
    else if ((rc = make(schemas, object, &scratch, stored->mod_revision, &c)) < 0)
        return rc;
    read_state(c, object);
    if (scratch.failed) {
        crd_unref(c);
        return -E_NOMEM;
    }
    memcpy(c->digest, digest, sizeof digest);
    store_value_unref(c->stored);
    c->stored = store_value_ref(stored);
    c->revision = stored->mod_revision;
    *ret = c;
    return 0;
}

int crd_new_built_in(struct schema_cache *schemas, size_t index, struct crd **ret)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    int rc = make(schemas, gateway_api_definition(&scratch, index, true), &scratch, 0, ret);
    if (rc == 0)
        sha256_of(str_of((*ret)->name), (*ret)->digest);
    return rc;
}

const struct json *crd_read_versions(const struct crd *c, struct arena *a)
{
    struct json *stored = NULL;
    if (c->stored && json_parse_lazily(a, store_value_bytes(c->stored), &stored) < 0)
        a->failed = true;
    const struct json *object =
        c->stored ? stored : gateway_api_definition(a, (size_t)gateway_api_find(str_of(c->name)), true);
    return a->failed ? NULL : json_path(object, "spec.versions");
}

const struct crd_version *crd_version_find(const struct crd *c, struct str version)
{
    for (size_t i = 0; i < c->version_count; i++)
        if (str_is(version, c->versions[i].name))
            return &c->versions[i];
    return NULL;
}
