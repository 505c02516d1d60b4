/* The set of resources, their caches, and the built-in resources. See graph.h. */
#include "controlplane/controllers/objects/graph_int.h"
#include "kube/quota/quota.h"
#include "lib/base/limits.h"
#include "lib/net/url.h"

#define COMPONENT "garbage-collector+namespace+resource-quota"

enum { WATCHABLE = SCHEMA_LIST | SCHEMA_WATCH };

/* ---- one resource ---- */

static void index_owner(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    const struct json *owners = json_path(tree, "metadata.ownerReferences");
    for (const struct json *o = json_first(owners); o; o = o->next)
        emit(arg, json_path_cstr(o, "uid"));
}

static struct loop *loop_of(const struct graph *g)
{
    return g->ctl->client->loop;
}

bool graph_usable(const struct graph *g)
{
    ACTIVITY(loop_of(g), .component = COMPONENT);
    return activity_allowed(loop_of(g));
}

/* The graph's current activity, as one of the listener. */
static struct activity activity_of(const struct graph_listener *l)
{
    const struct activity *current = activity_current(loop_of(l->graph));
    struct activity a = current ? *current : (struct activity){0};
    a.component = l->component;
    return a;
}

static void on_changed(void *resource, struct object *old, struct object *new)
{
    struct graph_resource *r = resource;
    struct graph_listener *l;
    LIST_EACH (l, &r->graph->listeners, link) {
        const struct activity activity = activity_of(l);
        ACTIVITY_AS(loop_of(l->graph), &activity);
        if (activity_allowed(loop_of(l->graph)))
            l->changed(l->ctx, r, old, new);
    }
}

static int open_cache(struct graph_resource *r)
{
    static const struct cache_handlers handlers = {.changed = on_changed};
    struct ctl *c = r->graph->ctl;
    const char *path = graph_path(&r->texts, r, NULL, NULL);
    int rc = 0;
    if (!path)
        return -E_NOMEM;
    if ((r->type.verbs & WATCHABLE) != WATCHABLE)
        return 0;
    if (r->type.origin != GRAPH_BUILT_IN)
        rc = cache_new_metadata(c->client, path, &r->cache);
    else if (quota_needs_object(r->type.group, r->type.plural))
        rc = cache_set_get(c->caches, path, &r->cache);
    else
        rc = cache_set_get_metadata(c->caches, path, &r->cache);
    if (rc == 0)
        rc = cache_index_add(r->cache, "owner", index_owner);
    if (rc == 0)
        rc = cache_index_add(r->cache, "namespace", cache_index_namespace);
    return rc < 0 ? rc : cache_listen(r->cache, &handlers, r, &r->listener);
}

static int link_kind(struct graph_resource *r)
{
    struct graph_resource *last = map_get(&r->graph->by_kind, str_of(r->type.kind));
    if (!last)
        return map_set(&r->graph->by_kind, str_of(r->type.kind), r, NULL);
    while (last->same_kind)
        last = last->same_kind;
    last->same_kind = r;
    return 0;
}

static void unlink_kind(struct graph_resource *r)
{
    struct map *kinds = &r->graph->by_kind;
    struct str kind = str_of(r->type.kind);
    struct graph_resource *before = map_get(kinds, kind);
    if (before == r) {
        if (!r->same_kind || map_set(kinds, kind, r->same_kind, NULL) < 0)
            map_remove(kinds, kind);
        return;
    }
    while (before && before->same_kind != r)
        before = before->same_kind;
    if (before)
        before->same_kind = r->same_kind;
}

static void resource_free(struct graph_resource *r)
{
    list_remove(&r->link);
    map_remove(&r->graph->by_id, str_of(r->id));
    unlink_kind(r);
    cache_unlisten(r->listener);
    if (r->type.origin != GRAPH_BUILT_IN)
        cache_free(r->cache);
    arena_done(&r->texts);
    mem_free(r);
}

static void announce(struct graph_resource *r)
{
    struct graph_listener *l;
    LIST_EACH (l, &r->graph->listeners, link) {
        const struct activity activity = activity_of(l);
        ACTIVITY_AS(loop_of(l->graph), &activity);
        if (l->added && activity_allowed(loop_of(l->graph)))
            l->added(l->ctx, r);
    }
}

static int resource_add(struct graph *g, const char *id, const struct graph_type *type)
{
    struct graph_resource *r = mem_alloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    *r = (struct graph_resource){
        .graph = g, .type = *type, .added_ms = loop_now_ms(g->ctl->client->loop)};
    list_push_back(&g->resources, &r->link);
    arena_init(&r->texts, LIMIT_REQUEST_ARENA);
    r->id = arena_strdup(&r->texts, id);
    r->type.group = arena_strdup(&r->texts, type->group);
    r->type.plural = arena_strdup(&r->texts, type->plural);
    r->type.kind = arena_strdup(&r->texts, type->kind);
    r->type.version = arena_strdup(&r->texts, type->version);
    r->type.versions = arena_strdup(&r->texts, type->versions);
    int rc = r->texts.failed ? -E_NOMEM : map_set(&g->by_id, str_of(id), r, NULL);
    if (rc == 0)
        rc = link_kind(r);
    if (rc == 0)
        rc = open_cache(r);
    if (rc == 0)
        announce(r);
    else
        resource_free(r);
    return rc;
}

void graph_remove(struct graph_resource *r, bool deleted)
{
    struct graph_listener *l;
    LIST_EACH (l, &r->graph->listeners, link) {
        const struct activity activity = activity_of(l);
        ACTIVITY_AS(loop_of(l->graph), &activity);
        if (l->removing && activity_allowed(loop_of(l->graph)))
            l->removing(l->ctx, r, deleted);
    }
    resource_free(r);
}

static bool same_type(const struct graph_type *a, const struct graph_type *b)
{
    return a->origin == b->origin && cstr_eq(a->kind, b->kind) && cstr_eq(a->version, b->version) &&
           cstr_eq(a->versions, b->versions) && a->namespaced == b->namespaced &&
           a->verbs == b->verbs;
}

int graph_put(struct graph *g, const struct graph_type *type)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *id = arena_printf(&a, "%s.%s", type->plural, type->group);
    if (!id)
        return -E_NOMEM;
    struct graph_resource *r = graph_get(g, str_of(id));
    if (r && (r->type.origin < type->origin || same_type(&r->type, type)))
        return 0;
    if (r)
        graph_remove(r, false);
    return resource_add(g, id, type);
}

/* ---- the graph ---- */

static bool is_deletable(const struct schema_resource *r)
{
    const unsigned needed = WATCHABLE | SCHEMA_DELETE | SCHEMA_GET;
    return !schema_resource_subresource(r)[0] && (schema_resource_verbs(r) & needed) == needed &&
           !cstr_eq(schema_resource_plural(r), "events");
}

static const char *built_in_versions(struct arena *a, const struct schema_resource *r)
{
    const char *group = schema_resource_group(r), *versions = "";
    for (size_t i = 0; i < schema_group_version_count() && versions; i++) {
        struct schema_group_version gv = schema_group_version_at(i);
        if (cstr_eq(gv.group, group) && schema_resource_find(str_of(group), str_of(gv.version),
                                                             str_of(schema_resource_plural(r))))
            versions = arena_printf(a, "%s%s%s", versions, versions[0] ? " " : "", gv.version);
    }
    return versions;
}

static int add_built_in(struct graph *g, const struct schema_resource *r)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct graph_type type = {.origin = GRAPH_BUILT_IN,
                                    .group = schema_resource_group(r),
                                    .plural = schema_resource_plural(r),
                                    .kind = schema_resource_kind(r),
                                    .version = schema_resource_version(r),
                                    .versions = built_in_versions(&a, r),
                                    .namespaced = schema_resource_namespaced(r),
                                    .verbs = schema_resource_verbs(r)};
    const char *id = arena_printf(&a, "%s.%s", type.plural, type.group);
    if (a.failed)
        return -E_NOMEM;
    return graph_get(g, str_of(id)) ? 0 : resource_add(g, id, &type); /* the first version */
}

static void graph_free(struct graph *g)
{
    graph_aggregated_stop(g);
    cache_unlisten(g->definitions_listener);
    while (!list_empty(&g->resources))
        resource_free(LIST_OF(g->resources.next, struct graph_resource, link));
    map_done(&g->by_id, NULL);
    map_done(&g->by_kind, NULL);
    g->ctl->graph = NULL;
    mem_free(g);
}

static int graph_new(struct ctl *c)
{
    struct graph *g = c->graph = mem_zalloc(sizeof *g);
    if (!g)
        return -E_NOMEM;
    g->ctl = c;
    list_init(&g->resources);
    list_init(&g->listeners);
    ACTIVITY(loop_of(g), .component = COMPONENT);
    if (!graph_usable(g))
        return 0;
    /* These come first, so that their caches of whole objects serve as metadata caches too. */
    int rc = graph_aggregated_start(g);
    if (rc == 0)
        rc = graph_custom_start(g);
    for (size_t i = 0; i < schema_resource_count() && rc == 0; i++)
        if (is_deletable(schema_resource_at(i)))
            rc = add_built_in(g, schema_resource_at(i));
    if (rc < 0)
        graph_free(g);
    return rc;
}

int graph_open(struct ctl *c, struct graph_listener *l)
{
    int rc = c->graph ? 0 : graph_new(c);
    if (rc < 0)
        return rc;
    l->graph = c->graph;
    l->component = activity_component(loop_of(c->graph));
    list_push_back(&l->graph->listeners, &l->link);
    return 0;
}

void graph_close(struct graph_listener *l)
{
    if (!l->graph)
        return;
    list_remove(&l->link);
    if (list_empty(&l->graph->listeners))
        graph_free(l->graph);
    l->graph = NULL;
}

static bool all_listed(const struct graph *g, bool aggregated_too)
{
    const int64_t now_ms = loop_now_ms(g->ctl->client->loop);
    const struct graph_resource *r;
    LIST_EACH (r, &g->resources, link) {
        bool awaited = r->type.origin != GRAPH_AGGREGATED ||
                       (aggregated_too && now_ms - r->added_ms < GRAPH_PATIENCE_MS);
        if (awaited && r->cache && !cache_synced(r->cache))
            return false;
    }
    return graph_usable(g);
}

bool graph_synced(const struct graph *g)
{
    return all_listed(g, false);
}

bool graph_complete(const struct graph *g)
{
    return all_listed(g, true) && !graph_discovery_pending(g);
}

/* ---- names ---- */

struct graph_resource *graph_get(const struct graph *g, struct str id)
{
    return map_get(&g->by_id, id);
}

struct str graph_reference_group(const struct json *reference)
{
    struct str api_version = json_path_str(reference, "apiVersion");
    ptrdiff_t slash = str_find_byte(api_version, '/');
    return str_make(api_version.p, slash < 0 ? 0 : (size_t)slash);
}

bool graph_reference_served(const struct json *reference, const char *versions)
{
    struct str version = json_path_str(reference, "apiVersion"), rest = str_of(versions), served;
    size_t start = (size_t)(str_find_byte(version, '/') + 1);
    while (str_split(&rest, ' ', &served))
        if (str_eq(served, str_make(version.p + start, version.n - start)))
            return true;
    return false;
}

static bool is_lower_case(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] >= 'A' && s.p[i] <= 'Z')
            return false;
    return true;
}

struct graph_resource *graph_find(const struct graph *g, const struct json *reference)
{
    const struct str group = graph_reference_group(reference),
                     kind = json_path_str(reference, "kind");
    struct graph_resource *r = map_get(&g->by_kind, kind);
    while (r && !str_is(group, r->type.group))
        r = r->same_kind;
    if (r || !is_lower_case(kind))
        return r;
    LIST_EACH (r, &g->resources, link) { /* upstream accepts a kind in lower case */
        if (str_is(group, r->type.group) && str_eq_nocase(kind, str_of(r->type.kind)))
            return r;
    }
    return NULL;
}

char *graph_path(struct arena *a, const struct graph_resource *r, const char *ns, const char *name)
{
    return client_path(a, r->type.group, r->type.version, ns, r->type.plural, name, NULL);
}

char *graph_list_path(struct arena *a, const struct graph_resource *r, const char *ns, int limit,
                      const char *token)
{
    const char *path = graph_path(a, r, ns, NULL);
    if (!path)
        return NULL;
    struct buf target CLEANUP_BUF;
    buf_init(&target, LIMIT_REQUEST_ARENA);
    buf_printf(&target, "%s?limit=%d", path, limit);
    if (*token)
        url_query_append(&target, "continue", str_of(token));
    a->failed |= target.failed;
    return a->failed ? NULL : (char *)arena_str(a, buf_str(&target)).p;
}

const struct cache *graph_seen(const struct graph_resource *r)
{
    return r->type.origin == GRAPH_BUILT_IN ? r->cache : NULL;
}
