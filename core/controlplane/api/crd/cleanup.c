/*
 * What follows when definitions change or go: watches of what is not served any more end, the
 * objects of a deleted definition are deleted before it, and names that became free are given to
 * who asked for them. The store tells of changes; a tick each second finds objects that their
 * finalizers let go of.
 */
#include "controlplane/api/crd/crd.h"

#include "controlplane/api/crd/schema_cache.h"
#include "controlplane/api/local.h"
#include "controlplane/api/next_turn.h"
#include "controlplane/api/server.h"
#include "lib/base/mem.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/time.h"

enum { BATCH = 128, OBJECT_ARENA = 64 * 1024 * 1024 };
enum { STEP_BYTES = 1024 * 1024 }; /* of objects read; with one more they fit a command */

/* For so long the objects of a deleted definition stay: who deletes them in the same breath finds them. */
#define GRACE_US (5 * INT64_C(1000000))

struct crd_cleanup {
    struct api *api; /* NULL: gone while the store works */
    struct store_watch *watch;
    struct next_turn step;
    bool changed, in_store, has_client;
    /* Where the pass over deleted definitions goes on; NULL: at the start. Both are referenced. */
    struct crd *next_crd;
    struct store_value *next_object;
    struct client client;
    struct arena arena; /* of one command */
    struct store_compare compares[BATCH];
    struct store_op ops[BATCH];
    size_t count, read_bytes;
};

static void done(struct crd_cleanup *c)
{
    arena_done(&c->arena);
    mem_free(c);
}

static void soon(struct crd_cleanup *c)
{
    next_turn_schedule(&c->step);
}

static void on_definition(void *ctx, const struct store_event *e)
{
    struct crd_cleanup *c = ctx;
    (void)e;
    c->changed = true;
    soon(c);
}

/* ---- watches ---- */

static void end_stale_watches(struct api *api)
{
    struct api_request *r, *next;
    LIST_EACH_SAFE(r, next, &api->requests, link)
    {
        if (!r->watching || !r->crd || (r->crd->stored && !r->crd->replaced))
            continue;
        struct crd *now = crd_get(api, str_of(r->crd->group), r->url.resource);
        if (now != r->crd) {
            request_enter(r);
            request_end(r);
            request_leave(r);
        }
        crd_unref(now);
    }
}

/* ---- objects of a deleted definition ---- */

static void on_stored(void *ctx, const struct store_result *result)
{
    struct crd_cleanup *c = ctx;
    c->in_store = false;
    arena_clear(&c->arena);
    if (!c->api)
        done(c);
    else if (result->rc == 0 || result->rc == -E_CONFLICT)
        soon(c);
}

static void put(struct crd_cleanup *c, struct store_value *v, struct str value)
{
    struct str key = arena_str(&c->arena, store_value_key(v));
    if (c->arena.failed) /* finalizers that could not be read look empty */
        return;
    c->compares[c->count] =
        (struct store_compare){.kind = STORE_COMPARE_MOD_REVISION, .key = key, .revision = v->mod_revision};
    c->ops[c->count++] = (struct store_op){.is_delete = !value.p, .key = key, .value = value};
}

static struct str encoded(struct crd_cleanup *c, const struct json *object)
{
    struct buf out CLEANUP_BUF;
    buf_init(&out, LIMIT_OBJECT_BYTES);
    json_write(&out, object);
    return out.failed || c->arena.failed ? (struct str){NULL, 0} : arena_str(&c->arena, buf_str(&out));
}

/* Something holds it: it is only marked, once. */
static void mark(struct crd_cleanup *c, struct store_value *v, struct json *object)
{
    struct json *meta = json_get(object, "metadata");
    char now[TIME_TEXT];
    if (!json_absent(json_get(meta, "deletionTimestamp")))
        return;
    time_format(api_now_us(c->api), now);
    json_set_cstr(&c->arena, meta, "deletionTimestamp", now);
    json_set_i64(&c->arena, meta, "deletionGracePeriodSeconds", 0);
    json_set_i64(&c->arena, meta, "generation", json_path_i64(meta, "generation", 0) + 1);
    struct str text = encoded(c, object);
    if (text.p)
        put(c, v, text);
}

static bool step_is_full(const struct crd_cleanup *c)
{
    return c->count == BATCH || c->read_bytes >= STEP_BYTES;
}

static struct json *read_object(struct crd_cleanup *c, const struct store_value *v)
{
    struct json *object;
    c->read_bytes += v->size;
    return json_parse_lazily(&c->arena, store_value_bytes(v), &object) == 0 ? object : NULL;
}

static bool delete_object(void *ctx, struct store_value *v)
{
    struct crd_cleanup *c = ctx;
    if (step_is_full(c)) {
        c->next_object = store_value_ref(v);
        return false;
    }
    struct json *object = read_object(c, v);
    if (!object)
        return true;
    if (json_count(json_path(object, "metadata.finalizers")))
        mark(c, v, object);
    else
        put(c, v, (struct str){NULL, 0});
    return true;
}

/* The definition itself, once nothing is left of it. */
static void release(struct crd_cleanup *c, struct store_value *v, struct json *definition)
{
    struct json *meta = json_get(definition, "metadata"), *list = json_get(meta, "finalizers");
    uint32_t i = 0;
    for (struct json *m = json_first(list); m; m = m->next, i++)
        if (str_is(json_str(m), CRD_FINALIZER)) {
            json_remove_at(list, i);
            break;
        }
    if (!json_count(list)) {
        put(c, v, (struct str){NULL, 0});
        return;
    }
    struct str text = encoded(c, definition);
    if (text.p)
        put(c, v, text);
}

static bool note_object(void *ctx, struct store_value *v)
{
    *(struct store_value **)ctx = v;
    return false;
}

/* start: the object at which to go on, or NULL. False: the step is full before the end. */
static bool delete_objects(struct crd_cleanup *c, struct store_snapshot *snap,
                           const struct crd *definition, struct store_value *start)
{
    const char *group = definition->group, *plural = definition->versions[0].names.plural;
    const char *from = arena_printf(&c->arena, "/%s/%s/", group, plural),
               *to = arena_printf(&c->arena, "/%s/%s0", group, plural);
    struct json *object;
    if (!from || !to)
        return true;
    if (step_is_full(c))
        return false;
    if (!start)
        store_snapshot_range(snap, str_of(from), str_of(to), note_object, &start);
    if (!start && (object = read_object(c, definition->stored)))
        release(c, definition->stored, object);
    if (start && api_now_us(c->api) >= definition->deleted_us + GRACE_US)
        store_snapshot_range(snap, store_value_key(start), str_of(to), delete_object, c);
    return !c->next_object;
}

/* ---- names ---- */

static void ignore_reply(void *ctx, const struct client_reply *r)
{
    (void)ctx;
    (void)r;
}

/* An empty patch makes the definition be looked at again. */
static void ask_again(struct crd_cleanup *c, const char *name)
{
    static const char *const groups[] = {"system:masters", NULL};
    struct client_call *call;
    const char *path = arena_printf(&c->arena, "/apis/" CRD_GROUP "/v1/" CRD_RESOURCE "/%s", name);
    if (!c->has_client &&
        api_local_client(c->api, "system:apiserver", groups, &c->client) < 0)
        return;
    c->has_client = true;
    struct client_request q = {.method = "PATCH",
                               .path = path,
                               .content_type = "application/merge-patch+json",
                               .body = STR("{}")};
    if (path && client_do(&c->client, &q, ignore_reply, c, &call) < 0)
        c->changed = true;
}

/* ---- all of them ---- */

/* Those that something is to be done for; asking may change which there are. */
static size_t concerned(struct crd_cleanup *c, bool names, struct crd ***ret)
{
    struct crd *const *all;
    size_t count, n = 0;
    if (crd_every(c->api, &all, &count) < 0)
        return 0;
    for (size_t i = 0; i < count; i++)
        n += all[i]->goes || (names && all[i]->refused);
    *ret = n ? arena_alloc(&c->arena, n * sizeof **ret) : NULL;
    if (!*ret)
        return 0;
    n = 0;
    for (size_t i = 0; i < count; i++)
        if (all[i]->goes || (names && all[i]->refused))
            (*ret)[n++] = crd_ref(all[i]);
    return n;
}

/* Each second: definitions are not read for it. */
static void work(struct crd_cleanup *c, bool names)
{
    struct store_snapshot *snap;
    struct crd **of;
    if (c->in_store || store_snapshot_take(c->api->store, &snap) < 0)
        return;
    struct crd *first = c->next_crd;
    struct store_value *start = c->next_object;
    c->next_crd = NULL;
    c->next_object = NULL;
    c->count = c->read_bytes = 0;
    size_t count = concerned(c, names, &of);
    for (size_t i = 0; i < count; i++) {
        if (!of[i]->goes)
            ask_again(c, of[i]->name);
        else if (!c->next_crd && (!first || strcmp(of[i]->name, first->name) >= 0) &&
                 !delete_objects(c, snap, of[i], of[i] == first ? start : NULL))
            c->next_crd = crd_ref(of[i]);
        crd_unref(of[i]);
    }
    crd_unref(first);
    store_value_unref(start);
    store_snapshot_release(snap);
    if (!c->count) {
        arena_clear(&c->arena);
        if (c->next_crd)
            soon(c);
        return;
    }
    c->in_store = true;
    if (store_txn(c->api->store, c->compares, c->count, c->ops, c->count, on_stored, c) < 0) {
        c->in_store = false;
        arena_clear(&c->arena);
    }
}

static void on_timer(void *ctx)
{
    struct crd_cleanup *c = ctx;
    bool changed = c->changed;
    if (c->in_store)
        return; /* its answer comes back here */
    if (!crds_loaded(c->api)) {
        soon(c);
        return;
    }
    c->changed = false;
    work(c, changed);
    if (changed)
        end_stale_watches(c->api);
}

void crd_cleanup_tick(struct api *api)
{
    struct crd_cleanup *c = api->crd_cleanup;
    if (!c->watch && store_watch_new(api->store, STR(CRD_PREFIX),
                                     store_revision(api->store), on_definition, c, &c->watch) == 0)
        c->changed = true;
    schema_cache_tick(crds_schemas(api));
    on_timer(c);
}

int crd_cleanup_new(struct api *api)
{
    struct crd_cleanup *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    api->crd_cleanup = c;
    c->api = api;
    next_turn_init(&c->step, api->loop, on_timer, c);
    arena_init(&c->arena, OBJECT_ARENA);
    return 0;
}

void crd_cleanup_free(struct api *api)
{
    struct crd_cleanup *c = api->crd_cleanup;
    if (!c)
        return;
    api->crd_cleanup = NULL;
    next_turn_cancel(&c->step);
    crd_unref(c->next_crd);
    store_value_unref(c->next_object);
    if (c->watch)
        store_watch_free(c->watch);
    if (c->has_client)
        c->client.ops->close(c->client.self);
    c->api = NULL;
    if (!c->in_store)
        done(c);
}
