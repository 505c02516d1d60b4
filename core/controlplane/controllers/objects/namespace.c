/*
 * The namespace controller: empties a namespace that is being deleted, then removes its finalizer.
 *
 *   Terminating --5 s--> deleting pods --none left--> deleting the rest --none left--> finalized
 *
 * The delay is upstream's: `kubectl delete -f` of a manifest that begins with its namespace still
 * finds the other objects. Pods go first so that none runs without its NetworkPolicies
 * (CVE-2024-7598). The rest goes at once, because one object's finalizer may wait for the deletion
 * of another. Source: kubernetes.io, "Namespaces"; KEP-5080.
 */
#include <stdlib.h>

#include "controlplane/controllers/objects/garbage.h"
#include "controlplane/controllers/objects/remote_objects.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

#define FINALIZER "kubernetes"

enum {
    GRACE_S = 5,
    SYNC_MS = 200,
    REMOTE_MS = 1000,
    RECHECK_MS = 10 * 1000,
    DELETES_PER_PASS = 500,
    DELETES_PER_RESOURCE = 10, /* beyond that, so that refused deletes do not starve the others */
    COUNTED_PER_MS = 10,
    SUMMARY_BYTES = 256 * 1024,
};

struct namespaces {
    struct ctl_unit unit;
    struct graph_listener listener;
    struct cache *namespaces;
    struct map remote; /* name of a namespace -> struct remote_objects */
    int64_t pace_ms;   /* how long changes are gathered: longer when much was left to count */
};

struct pass {
    struct namespaces *unit;
    struct arena *arena;
    struct plan *plan;
    const char *ns;
    struct json *tree;
    const char *refusal;                   /* of a delete of the previous pass, or NULL */
    const char *discovery_failure;         /* or NULL */
    const struct remote_objects *remote;   /* NULL while pods are left */
    const struct graph_resource *resource; /* of the object that is visited */
    size_t visited, deleted, deleted_of_resource;
    bool unawaited; /* the next pass does not wait until a cache shows some of the deletes */
    struct map resources, finalizers; /* name -> number of objects, as the pointer */
};

static void each_object(struct pass *s, bool (*visit)(void *pass, struct object *o))
{
    const struct graph *g = s->unit->listener.graph;
    const struct graph_resource *r, *pods = graph_get(g, STR("pods."));
    const bool only_pods = cache_index_count(pods->cache, "namespace", s->ns);
    s->visited = 0;
    LIST_EACH (r, &g->resources, link) {
        s->resource = r;
        s->deleted_of_resource = 0;
        if (r->type.namespaced && r->type.origin != GRAPH_AGGREGATED && (!only_pods || r == pods))
            cache_index_each(r->cache, "namespace", s->ns, visit, s);
    }
    for (const struct remote_object *o = s->remote ? s->remote->first : NULL; o; o = o->next) {
        r = graph_get(g, str_of(o->resource_id));
        if (r != s->resource)
            s->deleted_of_resource = 0;
        s->resource = r;
        if (r)
            visit(s, o->object);
    }
}

/* ---- deleting ---- */

/* Deleting it again in the background ends its wait for dependents. */
static bool waits_for_dependents(const struct pass *s, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return s->resource->type.origin != GRAPH_AGGREGATED &&
           object_mentions(o, STR(GARBAGE_FOREGROUND)) &&
           garbage_has_finalizer(object_json(o, &a), GARBAGE_FOREGROUND);
}

static bool delete_object(void *pass, struct object *o)
{
    struct pass *s = pass;
    s->visited++;
    if (o->deleting && !waits_for_dependents(s, o))
        return true;
    if (s->deleted >= DELETES_PER_PASS &&
        (!s->refusal || s->deleted_of_resource >= DELETES_PER_RESOURCE))
        return false;
    const char *path = graph_path(s->arena, s->resource, o->namespace, o->name);
    struct json *options = json_new(s->arena, JSON_OBJECT);
    json_set_cstr(s->arena, options, "kind", "DeleteOptions");
    json_set_cstr(s->arena, options, "apiVersion", "v1");
    json_set_cstr(s->arena, options, "propagationPolicy", "Background");
    if (!path)
        return false;
    plan_delete(s->plan, path, o, options, graph_seen(s->resource));
    s->unawaited |= !graph_seen(s->resource);
    s->deleted++;
    s->deleted_of_resource++;
    return true;
}

/* What is in no cache and cannot be listed. */
static void delete_collections(struct pass *s)
{
    const struct graph_resource *r;
    const char *path = client_path(s->arena, NULL, "v1", s->ns, "events", NULL, NULL);
    if (path)
        plan_delete_collection(s->plan, path);
    LIST_EACH (r, &s->unit->listener.graph->resources, link) {
        if (r->type.namespaced &&
            (r->type.verbs & (SCHEMA_LIST | SCHEMA_DELETECOLLECTION)) == SCHEMA_DELETECOLLECTION &&
            (path = graph_path(s->arena, r, s->ns, NULL)))
            plan_delete_collection(s->plan, path);
    }
}

static void finalize(struct pass *s)
{
    struct arena *a = s->arena;
    const char *path = client_path(a, NULL, "v1", NULL, "namespaces", s->ns, "finalize");
    struct json *kept = json_new(a, JSON_ARRAY);
    for (const struct json *f = json_first(json_path(s->tree, "spec.finalizers")); f; f = f->next)
        if (!cstr_eq(json_cstr(f), FINALIZER))
            json_append(a, kept, json_clone(a, f));
    json_set_path(a, s->tree, "spec.finalizers", kept);
    delete_collections(s);
    plan_barrier(s->plan);
    if (path)
        plan_update(s->plan, path, s->tree, s->unit->namespaces);
}

/* ---- conditions ---- */

static void count_name(struct pass *s, struct map *counts, struct str name)
{
    const uintptr_t count = (uintptr_t)map_get(counts, name) + 1;
    s->arena->failed |= map_set(counts, name, (void *)count, NULL) < 0;
}

static bool count_object(void *pass, struct object *o)
{
    struct pass *s = pass;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *finalizers = json_path(object_json(o, &a), "metadata.finalizers");
    s->visited++;
    count_name(s, &s->resources, str_of(s->resource->id));
    for (const struct json *f = json_first(finalizers); f; f = f->next)
        count_name(s, &s->finalizers, json_str(f));
    return true;
}

static int by_name(const void *a, const void *b)
{
    return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

/* "HEAD: pods. has 2 resource instances, ..."; NULL if nothing was counted. */
static const char *summary(struct arena *a, const struct map *counts, const char *head,
                           const char *verb)
{
    struct str *names = counts->count ? arena_alloc(a, counts->count * sizeof *names) : NULL;
    struct buf text CLEANUP_BUF;
    struct map_iter it;
    size_t n = 0;
    void *count;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (!names)
        return NULL;
    for (map_iter_init(counts, &it); n < counts->count; n++)
        map_iter_next(counts, &it, &names[n], &count);
    qsort(names, counts->count, sizeof *names, by_name);
    for (n = 0; n < counts->count && buf_len(&text) < SUMMARY_BYTES; n++)
        buf_printf(&text, "%s " STR_FMT " %s %zu resource instances", n ? "," : ":",
                   STR_ARG(names[n]), verb, (size_t)(uintptr_t)map_get(counts, names[n]));
    if (n < counts->count)
        buf_printf(&text, ", and %zu more", counts->count - n);
    return arena_printf(a, "%s%s", head, buf_cstr(&text));
}

/* True: they have changed, and are written. */
static bool write_conditions(struct pass *s)
{
    struct arena *a = s->arena;
    const char *failure = s->refusal ? s->refusal : s->remote ? s->remote->failure : NULL;
    each_object(s, count_object);
    const struct {
        const char *type, *reason, *message; /* message: NULL if the condition is False */
        const char *good_reason, *good_message;
    } all[] = {
        {"NamespaceDeletionDiscoveryFailure", "DiscoveryFailed", s->discovery_failure,
         "ResourcesDiscovered", "All resources successfully discovered"},
        {"NamespaceDeletionGroupVersionParsingFailure", NULL, NULL, "ParsedGroupVersions",
         "All legacy kube types successfully parsed"},
        {"NamespaceDeletionContentFailure", "ContentDeletionFailed",
         failure ? arena_printf(a, "Failed to delete all resource types: %s", failure) : NULL,
         "ContentDeleted", "All content successfully deleted, may be waiting on finalization"},
        {"NamespaceContentRemaining", "SomeResourcesRemain",
         summary(a, &s->resources, "Some resources are remaining", "has"), "ContentRemoved",
         "All content successfully removed"},
        {"NamespaceFinalizersRemaining", "SomeFinalizersRemain",
         summary(a, &s->finalizers, "Some content in the namespace has finalizers remaining", "in"),
         "ContentHasNoFinalizers", "All content-preserving finalizers finished"},
    };
    struct json *status = json_object_at(a, s->tree, "status");
    const char *path = client_path(a, NULL, "v1", NULL, "namespaces", s->ns, "status");
    bool changed = false;
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        const bool bad = all[i].message != NULL;
        const struct condition_update update = {.type = all[i].type,
                                                .status = condition_status(bad),
                                                .reason = bad ? all[i].reason : all[i].good_reason,
                                                .message =
                                                    bad ? all[i].message : all[i].good_message,
                                                .now = plan_now_text(s->plan)};
        changed |= condition_set(a, status, &update);
    }
    if (changed && path)
        plan_update(s->plan, path, s->tree, s->unit->namespaces);
    s->unit->pace_ms = (int64_t)s->visited / COUNTED_PER_MS;
    map_done(&s->resources, NULL);
    map_done(&s->finalizers, NULL);
    return changed;
}

/* ---- one namespace ---- */

static bool has_our_finalizer(const struct json *tree)
{
    for (const struct json *f = json_first(json_path(tree, "spec.finalizers")); f; f = f->next)
        if (cstr_eq(json_cstr(f), FINALIZER))
            return true;
    return false;
}

static bool outlives_finalizer(const struct json *tree)
{
    return json_count(json_path(tree, "spec.finalizers")) > 1 ||
           json_count(json_path(tree, "metadata.finalizers"));
}

/* The result of a finished listing, for the caller to free; NULL while one is under way. */
static struct remote_objects *take_remote(struct pass *s, const char *key)
{
    struct map *all = &s->unit->remote;
    struct remote_objects *l = map_get(all, str_of(s->ns));
    if (l)
        return l->done ? map_remove(all, str_of(s->ns)) : NULL;
    s->arena->failed |= remote_objects_new(&s->unit->unit, key, s->ns, s->refusal, &l) < 0;
    if (!l || l->done)
        return l;
    if (map_set(all, str_of(s->ns), l, NULL) < 0) {
        remote_objects_free(l);
        s->arena->failed = true;
    }
    return NULL;
}

static void empty(struct pass *s, const char *key)
{
    const struct graph *g = s->unit->listener.graph;
    const bool pods = cache_index_count(graph_get(g, STR("pods."))->cache, "namespace", s->ns);
    s->refusal = plan_failure(s->plan, "DELETE");
    struct remote_objects *remote = pods ? NULL : take_remote(s, key);
    s->remote = remote;
    if (remote && !s->refusal)
        s->refusal = remote->refusal;
    s->discovery_failure = graph_discovery_failure(g, s->arena);
    each_object(s, delete_object);
    if (remote && !s->visited && !remote->failure && !s->discovery_failure) {
        s->refusal = NULL;
        if (!outlives_finalizer(s->tree) || !write_conditions(s))
            finalize(s);
    } else {
        if (s->deleted)
            plan_requeue(s->plan, remote && remote->first ? REMOTE_MS : s->unawaited ? SYNC_MS : 1);
        /* Also after a failed plan, whose back-off would grow to many minutes. */
        controller_enqueue_after(s->unit->unit.controller, key, RECHECK_MS);
        if ((pods || remote) && (!s->deleted || s->refusal)) /* not what is about to go */
            write_conditions(s);
    }
    remote_objects_free(remote);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pass s = {.unit = ctx, .arena = a, .plan = p, .ns = key};
    const struct object *o = cache_get(s.unit->namespaces, "", key);
    s.tree = object_json(o, a);
    if (o && !s.tree)
        return err_set(err, E_NOMEM, "out of memory");
    if (!o || !o->deleting || !has_our_finalizer(s.tree)) {
        remote_objects_free(map_remove(&s.unit->remote, str_of(key)));
        return 0;
    }
    const int64_t wait_s =
        ctl_time(json_path(s.tree, "metadata.deletionTimestamp")) + GRACE_S - plan_now_s(p);
    if (wait_s > 0 && wait_s <= 2 * GRACE_S) /* a later time is that of a wrong clock */
        plan_requeue(p, wait_s * 1000);
    else if (!graph_synced(s.unit->listener.graph))
        plan_requeue(p, SYNC_MS);
    else
        empty(&s, key);
    return 0;
}

/* ---- changes: a key is the name of a namespace ---- */

static void namespace_changed(void *unit, struct object *old, struct object *new)
{
    struct namespaces *n = unit;
    const struct object *ns = new ? new : old;
    if (ns->deleting)
        controller_enqueue_after(n->unit.controller, ns->name, n->pace_ms);
}

static void changed(void *ctx, struct graph_resource *r, struct object *old, struct object *new)
{
    struct namespaces *n = ctx;
    struct object *ns =
        r->type.namespaced ? cache_get(n->namespaces, "", (new ? new : old)->namespace) : NULL;
    if (ns)
        namespace_changed(n, NULL, ns);
}

static void done(struct ctl_unit *u)
{
    struct namespaces *n = (struct namespaces *)u;
    map_done(&n->remote, remote_objects_free);
    graph_close(&n->listener);
}

int namespace_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct namespaces), "namespace", reconcile, &u);
    if (rc < 0)
        return rc;
    struct namespaces *n = (struct namespaces *)u;
    u->done = done;
    n->listener = (struct graph_listener){.ctx = n, .changed = changed};
    rc = ctl_unit_listen(u, "/api/v1/namespaces", namespace_changed, &n->namespaces);
    return rc < 0 ? rc : graph_open(c, &n->listener);
}
