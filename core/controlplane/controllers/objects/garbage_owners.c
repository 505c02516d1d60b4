/*
 * The state of owners. One that is in no cache is looked up in the API, once for all dependents.
 * The result is kept for as long as the owner has dependents, so that they are still collected
 * after its CRD has gone. See garbage.h.
 */
#include "controlplane/controllers/objects/garbage.h"
#include "kube/client/not_found.h"
#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/codec/names.h"

#define METADATA "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"

enum { SWEEP_MS = 60 * 1000, RETRY_MAX_MS = 30 * 1000 };

/* One uid in one place: a wrong reference must not speak for the right ones. */
struct owner_lookup {
    struct owner_lookup *next;
    struct garbage *garbage;
    struct client_call *call;
    enum owner_state state; /* present, absent or pending */
    bool elsewhere;         /* another namespace has an object of this name and uid */
    int64_t valid_until_ms;
    struct backoff backoff;
    const char *uid, *versions;
    char place[];
};

static struct loop *loop_of(const struct garbage *g)
{
    return g->unit.client.loop;
}

static const char *place_of(struct arena *a, struct str group, const char *kind, const char *ns,
                            const char *name)
{
    return arena_printf(a, STR_FMT "/%s/%s/%s", STR_ARG(group), kind, ns, name);
}

/* ---- lookups ---- */

static void chain_free(void *first)
{
    for (struct owner_lookup *l = first, *next; l; l = next) {
        next = l->next;
        if (l->call)
            client_cancel(&l->garbage->unit.client, l->call);
        mem_free(l);
    }
}

static struct owner_lookup *lookup_find(const struct garbage *g, const char *uid, const char *place)
{
    struct owner_lookup *l = map_get(&g->lookups, str_of(uid));
    while (l && !cstr_eq(l->place, place))
        l = l->next;
    return l;
}

/* Created if there is none. NULL: out of memory. */
static struct owner_lookup *lookup_of(struct garbage *g, const struct graph_resource *r,
                                      const char *ns, const char *name, const char *uid)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *place = place_of(&a, str_of(r->type.group), r->type.kind, ns, name);
    struct owner_lookup *l = lookup_find(g, uid, place);
    if (l || !place)
        return l;
    const size_t place_size = strlen(place) + 1, uid_size = strlen(uid) + 1,
                 versions_size = strlen(r->type.versions) + 1;
    l = mem_alloc(sizeof *l + place_size + uid_size + versions_size);
    if (!l)
        return NULL;
    *l = (struct owner_lookup){
        .next = map_get(&g->lookups, str_of(uid)), .garbage = g, .state = OWNER_PENDING};
    memcpy(l->place, place, place_size);
    l->uid = memcpy(l->place + place_size, uid, uid_size);
    l->versions = memcpy(l->place + place_size + uid_size, r->type.versions, versions_size);
    if (map_set(&g->lookups, str_of(uid), l, NULL) < 0) {
        mem_free(l);
        return NULL;
    }
    if (!loop_timer_armed(&g->sweep))
        loop_timer_set(loop_of(g), &g->sweep, SWEEP_MS);
    return l;
}

static void sweep(void *garbage)
{
    struct garbage *g = garbage;
    struct map_iter it;
    struct str uid;
    void *first;
    for (map_iter_init(&g->lookups, &it); map_iter_next(&g->lookups, &it, &uid, &first);)
        if (!garbage_has_dependents(g, ((struct owner_lookup *)first)->uid))
            chain_free(map_remove(&g->lookups, uid));
    if (g->lookups.count)
        loop_timer_set(loop_of(g), &g->sweep, SWEEP_MS);
}

static enum owner_state state_in(const struct client_reply *reply, const char *uid)
{
    struct arena a CLEANUP_ARENA;
    struct json *owner = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (client_object_not_found(reply))
        return OWNER_ABSENT;
    if (reply->rc < 0 || json_parse(&a, reply->body, NULL, &owner, NULL) < 0 ||
        !json_get(owner, "metadata"))
        return OWNER_PENDING;
    return cstr_eq(json_path_cstr(owner, "metadata.uid"), uid) ? OWNER_PRESENT : OWNER_ABSENT;
}

static void on_owner(void *lookup, const struct client_reply *reply)
{
    struct owner_lookup *l = lookup;
    l->call = NULL;
    if (l->state != OWNER_ABSENT)
        l->state = state_in(reply, l->uid);
    l->valid_until_ms = loop_now_ms(loop_of(l->garbage)) +
                        backoff_next(&l->backoff, GARBAGE_RETRY_MS, RETRY_MAX_MS);
    garbage_enqueue_dependents(l->garbage, l->uid);
}

struct namespace_search {
    const struct graph_resource *resource;
    const struct json *reference;
    bool found;
};

static bool search_namespace(void *search, struct object *namespace)
{
    struct namespace_search *s = search;
    s->found = owner_cached(s->resource, namespace->name, s->reference);
    return !s->found;
}

static bool is_in_any_namespace(const struct garbage *g, const struct graph_resource *r,
                                const struct json *reference)
{
    const struct graph_resource *namespaces = graph_get(g->listener.graph, STR("namespaces."));
    struct namespace_search s = {r, reference, false};
    if (r->type.namespaced && namespaces)
        cache_each(namespaces->cache, search_namespace, &s);
    return s.found;
}

/* An owner that exists is looked up again until it is in a cache, which then reports its deletion.
 */
static enum owner_state look_up(struct garbage *g, struct plan *p, const struct graph_resource *r,
                                const char *ns, const struct json *reference)
{
    const char *name = json_path_cstr(reference, "name");
    struct owner_lookup *l = lookup_of(g, r, ns, name, json_path_cstr(reference, "uid"));
    if (l && l->state == OWNER_ABSENT)
        return l->elsewhere ? OWNER_ELSEWHERE : OWNER_ABSENT;
    if (l && l->call)
        return OWNER_PENDING;
    const int64_t valid_ms = l ? l->valid_until_ms - loop_now_ms(loop_of(g)) : 0;
    if (valid_ms > 0) {
        plan_requeue(p, valid_ms);
        return l->state;
    }
    const struct client_request get = {
        .method = "GET", .path = graph_path(plan_arena(p), r, ns, name), .accept = METADATA};
    if (!l || !get.path || client_do(&g->unit.client, &get, on_owner, l, &l->call) < 0)
        plan_requeue(p, GARBAGE_RETRY_MS);
    else
        l->elsewhere = is_in_any_namespace(g, r, reference);
    return OWNER_PENDING;
}

/* ---- states ---- */

struct object *owner_cached(const struct graph_resource *r, const char *ns,
                            const struct json *reference)
{
    if (!r || !r->cache)
        return NULL;
    struct object *o =
        cache_get(r->cache, r->type.namespaced ? ns : "", json_path_cstr(reference, "name"));
    return o && cstr_eq(o->uid, json_path_cstr(reference, "uid")) ? o : NULL;
}

/* Of a kind that is no longer served, the scope is not known either. */
static bool was_deleted(const struct garbage *g, struct arena *a, const char *ns,
                        const struct json *reference)
{
    const char *const scopes[] = {ns, ""};
    for (size_t i = 0; i < 2; i++) {
        const struct owner_lookup *l = lookup_find(
            g, json_path_cstr(reference, "uid"),
            place_of(a, graph_reference_group(reference), json_path_cstr(reference, "kind"),
                     scopes[i], json_path_cstr(reference, "name")));
        if (l && l->state == OWNER_ABSENT && graph_reference_served(reference, l->versions))
            return true;
    }
    return false;
}

static bool is_path_segment(struct str name)
{
    return name.n && !names_path_segment(name) && str_find_byte(name, 0) < 0;
}

static bool waits_for_dependents(const struct object *owner)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return owner->deleting && garbage_has_finalizer(object_read(owner, &a), GARBAGE_FOREGROUND);
}

enum owner_state owner_state_of(struct garbage *g, struct plan *p, const char *ns,
                                const struct json *reference)
{
    const struct graph_resource *r = graph_find(g->listener.graph, reference);
    if (!r || !graph_reference_served(reference, r->type.versions) ||
        !is_path_segment(json_path_str(reference, "name")))
        return was_deleted(g, plan_arena(p), ns, reference) ? OWNER_ABSENT : OWNER_UNSERVED;
    if (r->type.namespaced && !ns[0])
        return OWNER_INVALID;
    const struct object *owner = owner_cached(r, ns, reference);
    if (owner)
        return waits_for_dependents(owner) ? OWNER_WAITING : OWNER_PRESENT;
    if (r->type.origin != GRAPH_AGGREGATED && !cache_synced(r->cache)) {
        plan_requeue(p, GARBAGE_RETRY_MS);
        return OWNER_PENDING;
    }
    return look_up(g, p, r, r->type.namespaced ? ns : "", reference);
}

void owner_added(struct garbage *g, const struct object *o)
{
    struct owner_lookup *first = map_remove(&g->lookups, str_of(o->uid));
    if (!first)
        return;
    chain_free(first);
    garbage_enqueue_dependents(g, o->uid);
}

void owner_deleted(struct garbage *g, const struct graph_resource *r, const struct object *o)
{
    if (!garbage_has_dependents(g, o->uid))
        return;
    struct owner_lookup *l = lookup_of(g, r, o->namespace, o->name, o->uid);
    if (l)
        l->state = OWNER_ABSENT;
    garbage_enqueue_dependents(g, o->uid);
}

void owners_init(struct garbage *g)
{
    activity_timer_init(loop_of(g), &g->sweep, &g->sweep_callback, sweep, g);
}

void owners_done(struct garbage *g)
{
    loop_timer_cancel(loop_of(g), &g->sweep);
    map_done(&g->lookups, chain_free);
}
