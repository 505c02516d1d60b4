/* Which objects a binding's policy is evaluated with; as upstream's generic.CollectParams. */
#include "controlplane/api/admission/policy/policy.h"
#include "controlplane/api/catalog.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/server.h"

const struct schema_resource *policy_param_resource(struct api *api, struct arena *a,
                                                    const struct json *kind)
{
    struct str version = json_path_str(kind, "apiVersion"), name = json_path_str(kind, "kind");
    const char *slash = version.n ? memchr(version.p, '/', version.n) : NULL;
    struct str group = slash ? str_make(version.p, (size_t)(slash - version.p)) : STR("");
    struct catalog all;
    if (slash)
        version = str_make(slash + 1, version.n - group.n - 1);
    if (catalog_of_group(api, a, group, &all) < 0)
        return NULL;
    for (size_t i = 0; i < all.resource_count; i++) {
        const struct schema_resource *r = all.resources[i];
        if (!schema_resource_subresource(r)[0] && str_is(name, schema_resource_kind(r)) &&
            str_is(group, schema_resource_group(r)) && str_is(version, schema_resource_version(r)))
            return r;
    }
    return NULL;
}

enum { SHARED_MIN_BYTES = 8 * 1024 };

struct search {
    struct arena *a;
    const struct schema_resource *resource;
    struct selector selector;
    void (*fn)(void *ctx, const struct json *param);
    void *ctx;
    struct match_param **decoded;
    struct api_request *converting; /* not NULL: this pass only converts them */
    int conversion_rc;
    size_t found;
    bool failed;
};

/* Policies often share a parameter. A small one is decoded faster than it is found. */
static const struct json *decode(struct search *s, struct store_value *v)
{
    const bool shared = s->decoded && v->size >= SHARED_MIN_BYTES;
    for (const struct match_param *p = shared ? *s->decoded : NULL; p; p = p->next)
        if (p->stored == v && p->as == s->resource)
            return p->object;
    struct match_param *p = arena_alloc(s->a, sizeof *p);
    struct json *o;
    if (!p || object_decode(s->a, s->resource, store_value_text(v, s->a), v->mod_revision, &o) < 0)
        return NULL;
    if (shared) {
        *p = (struct match_param){*s->decoded, v, s->resource, o};
        *s->decoded = p;
    }
    return o;
}

static void use(struct search *s, struct store_value *v)
{
    if (s->converting) {
        const int rc = conversion_stored(s->converting, s->resource, store_value_bytes(v), v->mod_revision);
        s->conversion_rc = rc ? rc : s->conversion_rc;
        return;
    }
    const struct json *o = decode(s, v);
    s->found++;
    s->failed = !o;
    if (o)
        s->fn(s->ctx, o);
}

static bool label_get(const void *companion, struct str key, struct str *ret_value)
{
    return companion_label(companion, key, ret_value);
}

static bool look_at(void *ctx, struct store_value *v)
{
    struct search *s = ctx;
    const struct companion *c = companion_of(kind_find(s->resource), v);
    s->failed = !c;
    if (c && selector_matches_by(&s->selector, label_get, c))
        use(s, v);
    return !s->failed && (s->conversion_rc == 0 || s->conversion_rc == -E_AGAIN);
}

static int by_selector(struct search *s, struct api *api, const struct json *selector,
                       struct str ns, struct err *err)
{
    struct store_snapshot *snap;
    int rc = selector_from_object(s->a, selector, &s->selector, err);
    struct str from = object_key(s->a, s->resource, ns, STR(""));
    char *to = from.p ? arena_strndup(s->a, from.p, from.n) : NULL;
    if (rc < 0)
        return rc;
    if (!to || store_snapshot_take(api->store, &snap) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    to[from.n - 1] = '/' + 1;
    store_snapshot_range(snap, from, str_make(to, from.n), look_at, s);
    store_snapshot_release(snap);
    return 0;
}

static int search(struct search *s, struct api *api, const struct json *ref, struct str ns,
                  struct err *err)
{
    struct str name = json_path_str(ref, "name");
    if (!name.n)
        return by_selector(s, api, json_get(ref, "selector"), ns, err);
    struct str key = object_key(s->a, s->resource, ns, name);
    struct store_value *v = key.p ? store_get(api->store, key) : NULL;
    if (v)
        use(s, v);
    return 0;
}

static int convert_all(struct search s, struct api_request *r, const struct json *ref, struct str ns,
                       struct err *err)
{
    if (!conversion_asks(r, s.resource))
        return 0;
    s.converting = r;
    const int rc = search(&s, r->api, ref, ns, err);
    if (s.failed)
        return -E_NOMEM;
    return s.conversion_rc ? err_set(err, -s.conversion_rc, "%s", conversion_error(r, s.conversion_rc)) : rc;
}

int policy_params(const struct policy *p, const struct policy_binding *b,
                  const struct hook_request *q, void (*fn)(void *ctx, const struct json *param),
                  void *ctx, struct err *err)
{
    const struct json *ref = json_get(b->spec, "paramRef");
    struct str ns = json_path_str(ref, "namespace");
    struct search s = {.a = q->w->a, .fn = fn, .ctx = ctx, .decoded = q->memo ? &q->memo->params : NULL};
    if (!p->param_kind || json_absent(ref)) {
        fn(ctx, NULL);
        return 0;
    }
    s.resource = policy_param_resource(q->w->api, q->w->a, p->param_kind);
    if (!s.resource)
        return err_set(err, E_INVALID,
                       "failed to find resource referenced by paramKind: '%s, Kind=%s'",
                       json_path_cstr(p->param_kind, "apiVersion"),
                       json_path_cstr(p->param_kind, "kind"));
    bool namespaced = schema_resource_namespaced(s.resource);
    if (!namespaced && ns.n)
        return err_set(err, E_INVALID,
                       "paramRef.namespace must not be provided for a cluster-scoped `paramKind`");
    if (namespaced && !ns.n)
        ns = q->ns;
    if (namespaced && !ns.n)
        return err_set(err, E_INVALID,
                       "cannot use namespaced paramRef in policy binding that matches "
                       "cluster-scoped resources");
    int rc = convert_all(s, q->w->r, ref, ns, err);
    rc = rc ? rc : search(&s, q->w->api, ref, ns, err);
    if (s.failed || s.a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && !s.found && cstr_eq(json_path_cstr(ref, "parameterNotFoundAction"), "Deny"))
        return err_set(err, E_INVALID,
                       "no params found for policy binding with `Deny` parameterNotFoundAction");
    return rc;
}
