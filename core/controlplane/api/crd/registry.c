/* The CRDs in the store, and the built-in ones that stand in for missing ones. See crd.h. */
#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/local.h"
#include "controlplane/api/next_turn.h"
#include "controlplane/api/server.h"
#include "kube/schema/gateway_api.h"
#include "lib/base/str_buffer.h"

enum {
    LOAD_STEP_BYTES = 1024 * 1024,
    LOAD_OVERHEAD_BYTES = 4096, /* what reading a CRD costs besides its text */
};

struct crds {
    struct map by_name;  /* struct crd, also those that are not established */
    struct crd **listed; /* of the last crd_all */
    size_t listed_room;
    struct crd *built_in[GATEWAY_API_KINDS]; /* made on first use */
    struct schema_cache schemas;
    struct next_turn load;
    size_t step_bytes;
    bool loading;
};

static void load_step(void *ctx);

int crds_new(struct api *api)
{
    api->crds = mem_zalloc(sizeof *api->crds);
    if (!api->crds)
        return -E_NOMEM;
    schema_cache_init(&api->crds->schemas);
    next_turn_init(&api->crds->load, api->loop, load_step, api);
    return 0;
}

static void retire(void *value)
{
    struct crd *c = value;
    if (c)
        c->replaced = true;
    crd_unref(c);
}

void crds_free(struct api *api)
{
    if (!api->crds)
        return;
    next_turn_cancel(&api->crds->load);
    schema_cache_done(&api->crds->schemas);
    map_done(&api->crds->by_name, retire);
    for (size_t i = 0; i < GATEWAY_API_KINDS; i++)
        crd_unref(api->crds->built_in[i]);
    mem_free(api->crds->listed);
    mem_free(api->crds);
    api->crds = NULL;
}

struct schema_cache *crds_schemas(struct api *api)
{
    return &api->crds->schemas;
}

static struct str name_of(const struct store_value *v)
{
    const struct str key = store_value_key(v);
    return str_make(key.p + strlen(CRD_PREFIX), key.n - strlen(CRD_PREFIX));
}

/* Borrowed. NULL: out of memory, or never to be served. */
static struct crd *current(struct api *api, struct store_value *v)
{
    struct crds *all = api->crds;
    struct crd *previous = map_get(&all->by_name, name_of(v)), *c;
    if (previous && previous->stored == v)
        return previous;
    if (crd_new(&all->schemas, v, previous, &c) < 0)
        return NULL;
    if (c == previous) {
        crd_unref(c);
    } else if (map_set(&all->by_name, name_of(v), c, NULL) == 0) {
        retire(previous);
    } else {
        crd_unref(c);
        return NULL;
    }
    all->step_bytes += v->size + LOAD_OVERHEAD_BYTES;
    return c;
}

/* NULL: the index is -1, or out of memory. */
static struct crd *built_in(struct crds *all, int index)
{
    if (index < 0 || (!all->built_in[index] &&
                      crd_new_built_in(&all->schemas, (size_t)index, &all->built_in[index]) < 0))
        return NULL;
    return all->built_in[index];
}

static int each_stored(struct api *api, bool (*fn)(void *ctx, struct store_value *v), void *ctx)
{
    struct store_snapshot *snap;
    int rc = store_snapshot_take(api->store, &snap);
    if (rc < 0)
        return rc;
    store_snapshot_range(snap, STR(CRD_PREFIX), STR("/" CRD_GROUP "/" CRD_RESOURCE "0"), fn, ctx);
    store_snapshot_release(snap);
    return 0;
}

static bool load_one(void *ctx, struct store_value *v)
{
    struct api *api = ctx;
    current(api, v);
    return api->crds->step_bytes < LOAD_STEP_BYTES;
}

static void load_step(void *ctx)
{
    struct api *api = ctx;
    struct crds *all = api->crds;
    all->step_bytes = 0;
    all->loading = each_stored(api, load_one, api) == 0 && all->step_bytes >= LOAD_STEP_BYTES;
    if (all->loading)
        next_turn_schedule(&all->load);
}

bool crds_loaded(struct api *api)
{
    if (!api->crds->loading)
        load_step(api);
    return !api->crds->loading;
}

struct crd *crd_get(struct api *api, struct str group, struct str plural)
{
    char text[STORE_KEY_MAX];
    bool fits = str_format(text, sizeof text, CRD_PREFIX STR_FMT "." STR_FMT, STR_ARG(plural),
                           STR_ARG(group));
    if (!fits || !group.n)
        return NULL;
    struct store_value *v = store_get(api->store, str_of(text));
    struct crd *c = v ? current(api, v) : NULL;
    if (!v || (c && !c->established))
        c = built_in(api->crds, gateway_api_find(str_of(strrchr(text, '/') + 1)));
    return c && c->established && str_is(group, c->group) ? crd_ref(c) : NULL;
}

struct listing {
    struct api *api;
    struct str group; /* NULL: all */
    bool every;       /* also what is not established */
    int passed;       /* of the built-in ones, which are in the order of their names too */
    size_t count;
    int rc;
};

static bool enlist(struct listing *l, struct crd *c)
{
    struct crds *all = l->api->crds;
    if (l->count == all->listed_room) {
        size_t room = all->listed_room ? 2 * all->listed_room : 64;
        struct crd **more = mem_realloc(all->listed, room * sizeof(struct crd *));
        if (!more) {
            l->rc = -E_NOMEM;
            return false;
        }
        all->listed = more;
        all->listed_room = room;
    }
    all->listed[l->count++] = c;
    return true;
}

/* Up to a name, whose place a stored one has; NULL: all that are left. */
static void enlist_built_in(struct listing *l, const char *until)
{
    if (l->every || l->api->envtest || (l->group.p && !str_is(l->group, GATEWAY_GROUP)))
        return;
    for (; l->rc == 0 && l->passed < GATEWAY_API_KINDS; l->passed++) {
        int order = until ? strcmp(gateway_api_name((size_t)l->passed), until) : -1;
        if (order > 0)
            return;
        struct crd *c = order ? built_in(l->api->crds, l->passed) : NULL;
        if (order && !(c && enlist(l, c)))
            l->rc = -E_NOMEM;
    }
}

static bool list_one(void *ctx, struct store_value *v)
{
    struct listing *l = ctx;
    struct str group = name_of(v), plural;
    if (l->group.p && !(str_split(&group, '.', &plural) && str_eq(group, l->group)))
        return true;
    struct crd *c = current(l->api, v);
    if (!c)
        return true;
    c->seen = !l->group.p;
    if (!c->established && !l->every)
        return true;
    enlist_built_in(l, c->name);
    return enlist(l, c);
}

/* Those that are gone from the store. */
static void forget_unseen(struct crds *all)
{
    struct str name;
    void *value;
    struct map_iter it;
    map_iter_init(&all->by_name, &it);
    while (map_iter_next(&all->by_name, &it, &name, &value)) {
        struct crd *c = value;
        if (c->seen)
            c->seen = false;
        else
            retire(map_remove(&all->by_name, name));
    }
}

static int list_crds(struct listing l, struct crd *const **ret, size_t *ret_count)
{
    int rc = each_stored(l.api, list_one, &l);
    enlist_built_in(&l, NULL);
    if (rc < 0 || l.rc < 0)
        return -E_NOMEM;
    if (!l.group.p)
        forget_unseen(l.api->crds);
    *ret = l.api->crds->listed;
    *ret_count = l.count;
    return 0;
}

int crd_all(struct api *api, struct str group, struct crd *const **ret, size_t *ret_count)
{
    return list_crds((struct listing){.api = api, .group = group}, ret, ret_count);
}

int crd_every(struct api *api, struct crd *const **ret, size_t *ret_count)
{
    return list_crds((struct listing){.api = api, .every = true}, ret, ret_count);
}

void crd_find_resource(struct api_request *r)
{
    const struct url *u = &r->url;
    struct crd *c = crd_get(r->api, u->group, u->resource);
    const struct crd_version *v = c ? crd_version_find(c, u->version) : NULL;
    if (v && v->served && (c->stored || !r->api->envtest || api_local_sent(r)))
        r->resource = !u->subresource.n                  ? v->main
                      : str_is(u->subresource, "status") ? v->status
                      : str_is(u->subresource, "scale")  ? v->scale
                                                         : NULL;
    if (!r->resource) {
        crd_unref(c);
        return;
    }
    r->crd = c;
    if (v->deprecation)
        request_warn(r, "%s", v->deprecation);
}
