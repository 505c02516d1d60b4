/* See conversion.h. */
#include "controlplane/api/conversion/conversion_cache.h"
#include "controlplane/api/crd/node.h"
#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/crd/stages.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_lazy.h"

static void set_type(struct arena *a, struct json *object, const struct schema_resource *res)
{
    json_set_cstr(a, object, "kind", schema_resource_kind(res));
    json_set_cstr(a, object, "apiVersion",
                  group_version(a, schema_resource_group(res), schema_resource_version(res)));
}

/* ---- stored objects ---- */

/* "group/version" behind the last member, where object_encode put it; empty: stored before there
 * was one. */
static struct str version_in(struct str stored)
{
    static const char member[] = ",\"apiVersion\":\"";
    struct str end = STR("\"}");
    size_t m = sizeof member - 1;
    if (!str_ends(stored, end))
        return STR("");
    size_t at = stored.n - end.n;
    while (at > 0 && stored.p[at - 1] != '"')
        at--;
    if (at < m || memcmp(stored.p + at - m, member, m) != 0)
        return STR("");
    struct str version = str_make(stored.p + at, stored.n - end.n - at);
    for (size_t i = 0; i < version.n; i++)
        if (version.p[i] == '/')
            return str_make(version.p + i + 1, version.n - i - 1);
    return STR("");
}

static struct str stored_version(const struct crd *c, struct str stored)
{
    struct str version = version_in(stored);
    return version.n ? version : str_of(c->versions[c->storage].name);
}

static bool needs_webhook(const struct crd_version *to, struct str stored)
{
    return to && to->crd->webhook && !str_is(stored_version(to->crd, stored), to->name);
}

int conversion_apply_schemas(struct arena *a, const struct crd_version *to, struct str stored, struct json *object)
{
    const struct crd_version *from = crd_version_find(to->crd, stored_version(to->crd, stored));
    if (from == to)
        return schema_cache_conforms(to, stored) ? 0 : crd_from_stored(a, to->main, object);
    const struct crd_node *root = from && !to->crd->webhook ? schema_cache_get(from, a) : NULL;
    if (root)
        crd_default(a, root, object);
    crd_prune_version(a, to, object);
    return a->failed ? -E_NOMEM : 0;
}

/* In its own version, which the CRD may no longer have. */
static struct json *decode_stored(struct arena *a, const struct conversion_input *input)
{
    const struct crd *c = input->to->crd;
    const struct str version = stored_version(c, input->text);
    const struct crd_version *from = crd_version_find(c, version);
    struct json *o;
    if (json_parse(a, input->text, NULL, &o, NULL) < 0 || (from && crd_from_stored(a, from->main, o) < 0))
        return NULL;
    const char *api_version = arena_printf(a, "%s/" STR_FMT, c->group, STR_ARG(version));
    const char *revision = arena_printf(a, "%lld", (long long)input->revision);
    if (a->failed)
        return NULL;
    json_set_cstr(a, o, "kind", input->to->names.kind);
    json_set_cstr(a, o, "apiVersion", api_version);
    if (input->revision)
        json_set_cstr(a, json_get(o, "metadata"), "resourceVersion", revision);
    return a->failed ? NULL : o;
}

int conversion_stored(struct api_request *r, const struct schema_resource *res, struct str stored, int64_t revision)
{
    const struct conversion_input input = {crd_of(res), stored, true, revision, decode_stored};
    struct str result;
    return needs_webhook(input.to, stored) ? conversion_cache_get(r, &input, &result) : 0;
}

int conversion_find(const struct crd_version *to, struct str stored, struct str *ret)
{
    const struct conversion_input input = {.to = to, .text = stored, .is_stored = true};
    const struct str result = needs_webhook(to, stored) ? conversion_cache_peek(&input) : stored;
    if (!result.p)
        return -E_UNAVAILABLE;
    *ret = result;
    return 0;
}

bool conversion_ready(const struct schema_resource *res, struct str stored)
{
    struct str bytes;
    const struct crd_version *to = crd_of(res);
    return !to || conversion_find(to, stored, &bytes) == 0;
}

bool conversion_asks(const struct api_request *r, const struct schema_resource *res)
{
    const struct crd_version *to = crd_of(res);
    bool reads = cstr_eq(r->url.verb, "get") || cstr_eq(r->url.verb, "list") ||
                 cstr_eq(r->url.verb, "watch");
    return to && to->crd->webhook && !(reads && r->accept.form == FORM_PARTIAL);
}

const struct schema_resource *conversion_storage(const struct schema_resource *res)
{
    const struct crd_version *v = crd_of(res);
    return v ? v->crd->versions[v->crd->storage].main : res;
}

bool conversion_is_current(const struct schema_resource *res, struct str stored)
{
    return !crd_of(res) || str_is(version_in(stored), schema_resource_version(conversion_storage(res)));
}

int conversion_prepare(struct api_request *r, const struct schema_resource *res,
                       struct store_value *const *values, size_t count,
                       void (*resume)(struct api_request *r),
                       void (*failed)(struct api_request *r, const char *message))
{
    const struct crd_version *to = crd_of(res);
    if (!to || !to->crd->webhook || !count)
        return 0;
    int rc = conversion_cache_set_subject(r, values[0]);
    for (size_t i = 0; i < count && (rc == 0 || rc == -E_AGAIN); i++) {
        const int one = conversion_stored(r, res, store_value_bytes(values[i]), values[i]->mod_revision);
        rc = one ? one : rc;
    }
    if (rc != -E_UNAVAILABLE || !failed)
        return conversion_wait(r, rc, resume);
    failed(r, conversion_error(r, rc));
    return rc;
}

struct store_value *conversion_value_to_read(const struct api_request *r, struct store_value *current)
{
    struct store_value *first = conversion_cache_subject(r);
    return first && cstr_eq(r->url.verb, "get") ? first : current;
}

/* ---- objects in progress ---- */

static struct json *decode_object(struct arena *a, const struct conversion_input *input)
{
    struct json *o;
    return json_parse(a, input->text, &json_options_trusted, &o, NULL) == 0 ? o : NULL;
}

/* Server-side apply also converts parts of objects, which may have no metadata. */
static int convert_by_webhook(struct api_request *r, struct arena *a, const struct schema_resource *from,
                              const struct crd_version *to, const struct json *object, struct json **ret)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = a->cap_bytes};
    CLEANUP_BUF struct buf text = {.max_bytes = LIMIT_REQUEST_ARENA};
    struct json *copy = json_clone_nodes(&scratch, object);
    struct str result;
    set_type(&scratch, copy, from);
    json_object_at(&scratch, copy, "metadata");
    json_write(&text, copy);
    if (scratch.failed || text.failed)
        return -E_NOMEM;
    const struct conversion_input input = {.to = to, .text = buf_str(&text), .decode = decode_object};
    int rc = conversion_cache_get(r, &input, &result);
    rc = rc ? rc : json_parse(a, result, NULL, ret, NULL);
    if (rc == 0 && !json_count(json_get(*ret, "metadata")))
        json_remove(*ret, "metadata");
    return rc;
}

static bool has_content(const struct json *object)
{
    return json_count(object) > (uint32_t)(!!json_get(object, "kind") + !!json_get(object, "apiVersion"));
}

int conversion_object(struct api_request *r, struct arena *a, const struct schema_resource *from,
                      const struct schema_resource *to, const struct json *object, struct json **ret)
{
    const struct crd_version *custom = crd_of(to);
    if (custom && custom->crd->webhook && has_content(object))
        return convert_by_webhook(r, a, from, custom, object, ret);
    struct json *copy = json_clone_nodes(a, object);
    int rc = copy ? convert_to_stored(a, from, copy) : -E_NOMEM;
    rc = rc ? rc : convert_from_stored(a, to, copy);
    set_type(a, copy, to);
    if (rc < 0 || a->failed)
        return rc < 0 ? rc : -E_NOMEM;
    *ret = copy;
    return 0;
}
