/*
 * The garbage collector: an object all of whose owners are gone is deleted; a foreground deletion
 * waits for the dependents that block it; an orphaning deletion cuts the dependents loose.
 *
 * That an owner is missing from a cache proves nothing (the cache may lag): it is asked for by
 * name, and only a 404 or another uid counts.
 *
 * Source: kubernetes.io, "Garbage Collection", "Owners and Dependents".
 */
#include "base/limits.h"
#include "base/map.h"
#include "ctl/objects/graph.h"

enum { CONFIRM_MAX = 32, ORPHANS_A_PASS = 250, RETRY_MS = 500, ABSENT_MAX = 10 * 1000 };

#define FOREGROUND "foregroundDeletion"
#define ORPHAN "orphan"

struct garbage {
    struct ctl_unit unit; /* its controller performs plans; absent owners are confirmed first */
    struct graph graph;
    struct map absent;  /* absent_key of owners that the API has confirmed to be gone; bounded */
    struct map told;    /* of references that cannot be followed */
    struct map waiting; /* uids of owners whose deletion waits for dependents */
    struct list confirms;
};

/* ---- confirming that an owner is gone ---- */

struct confirm {
    struct list link;
    struct garbage *garbage;
    struct client_call *call;
    char *uid, *key, *absent_key;
};

/* With the place where it was looked for: one wrong reference must not speak for the right ones. */
static char *absent_key(struct arena *a, const struct graph_resource *r, const char *ns, const char *name, const char *uid)
{
    return arena_printf(a, "%s.%s/%s/%s/%s", r->plural, r->group, ns, name, uid);
}

static bool note_absent(struct garbage *g, const char *key)
{
    if (g->absent.count >= ABSENT_MAX)
        map_done(&g->absent, NULL);
    return key && map_set(&g->absent, str_of(key), g, NULL) == 0;
}

static void confirm_free(struct confirm *c)
{
    list_remove(&c->link);
    mem_free(c->uid);
    mem_free(c->key);
    mem_free(c->absent_key);
    mem_free(c);
}

static void on_owner(void *ctx, const struct client_reply *r)
{
    struct confirm *c = ctx;
    struct garbage *g = c->garbage;
    struct arena a CLEANUP_ARENA;
    struct json *tree = NULL;
    bool gone = r->rc == -E_NOT_FOUND;

    arena_init(&a, (size_t)64 * 1024 * 1024);
    if (r->rc == 0 && json_parse(&a, r->body, NULL, &tree, NULL) == 0)
        gone = !cstr_eq(json_path_cstr(tree, "metadata.uid"), c->uid);
    if (gone && note_absent(g, c->absent_key))
        controller_enqueue(g->unit.controller, c->key);
    else
        controller_enqueue_after(g->unit.controller, c->key, RETRY_MS);
    confirm_free(c);
}

static int confirm(struct garbage *g, const char *key, const char *path, const char *uid, const char *absent)
{
    struct client_request q = {.method = "GET", .path = path};
    struct confirm *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    list_push_back(&g->confirms, &c->link);
    c->garbage = g;
    c->uid = mem_strdup(uid);
    c->key = mem_strdup(key);
    c->absent_key = mem_strdup(absent);
    int rc = c->uid && c->key && c->absent_key ? client_do(&g->unit.client, &q, on_owner, c, &c->call) : -E_NOMEM;
    if (rc < 0)
        confirm_free(c);
    return rc;
}

/* ---- one object ---- */

static bool has_finalizer(const struct json *tree, const char *name)
{
    for (struct json *f = json_first(json_path(tree, "metadata.finalizers")); f; f = f->next)
        if (cstr_eq(json_cstr(f), name))
            return true;
    return false;
}

enum owner_state { OWNER_THERE, OWNER_WAITS, OWNER_GONE, OWNER_UNSURE, OWNER_NOWHERE };

static enum owner_state owner_state(struct garbage *g, struct arena *a, const char *key,
                                    const char *ns, const struct json *ref)
{
    const char *uid = json_path_cstr(ref, "uid"), *name = json_path_cstr(ref, "name");
    struct graph_resource *r =
        graph_find(&g->graph, json_path_cstr(ref, "apiVersion"), json_path_cstr(ref, "kind"));
    if (!r)
        return OWNER_THERE; /* a kind that we do not know: never delete because of it */
    if (r->namespaced && !ns[0])
        return OWNER_NOWHERE;
    const char *owner_ns = r->namespaced ? ns : "";
    struct object *o = cache_get(r->cache, owner_ns, name);
    if (o && cstr_eq(o->uid, uid)) {
        struct json *tree = o->deleting ? object_json(o, a) : NULL;
        return tree && has_finalizer(tree, FOREGROUND) ? OWNER_WAITS : OWNER_THERE;
    }
    const char *absent = absent_key(a, r, owner_ns, name, uid);
    if (absent && map_has(&g->absent, str_of(absent)))
        return OWNER_GONE;
    char *path = graph_path(a, r, owner_ns, name);
    if (!path || !absent || confirm(g, key, path, uid, absent) < 0)
        controller_enqueue_after(g->unit.controller, key, RETRY_MS);
    return OWNER_UNSURE;
}

/* Of the object as it was seen: it may have been orphaned or adopted since. */
static struct json *policy(struct arena *a, const struct json *tree, const char *propagation)
{
    struct json *o = json_new(a, JSON_OBJECT);
    json_set_cstr(a, o, "kind", "DeleteOptions");
    json_set_cstr(a, o, "apiVersion", "v1");
    json_set_cstr(a, o, "propagationPolicy", propagation);
    json_set_path(a, o, "preconditions.resourceVersion", json_clone(a, json_path(tree, "metadata.resourceVersion")));
    return o;
}

static const char *propagation_of(const struct json *tree)
{
    if (has_finalizer(tree, ORPHAN))
        return "Orphan";
    return has_finalizer(tree, FOREGROUND) ? "Foreground" : "Background";
}

static bool among(const char *uid, const char *const *uids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (cstr_eq(uid, uids[i]))
            return true;
    return false;
}

/* Custom resources know no strategic merge: the whole list, of the revision that we saw. */
static void drop_custom(struct arena *a, struct plan *p, struct graph_resource *r,
                        const struct object *o, const struct json *tree, const char *const *uids,
                        size_t count)
{
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    struct json *list = json_array_at(a, meta, "ownerReferences");
    char *path = graph_path(a, r, o->namespace, o->name);
    json_set_cstr(a, meta, "uid", o->uid);
    json_set_str(a, meta, "resourceVersion", json_path_str(tree, "metadata.resourceVersion"));
    for (struct json *ref = json_first(json_path(tree, "metadata.ownerReferences")); ref;
         ref = ref->next)
        if (!among(json_path_cstr(ref, "uid"), uids, count))
            json_append(a, list, json_clone(a, ref));
    if (path && count)
        plan_patch(p, path, "application/merge-patch+json", patch, r->cache,
                   PLAN_TOLERATE_NOT_FOUND);
}

static void drop_references(struct arena *a, struct plan *p, struct graph_resource *r,
                            const struct object *o, const struct json *tree,
                            const char *const *uids, size_t count)
{
    if (r->definition) {
        drop_custom(a, p, r, o, tree, uids, count);
        return;
    }
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    struct json *list = json_array_at(a, meta, "ownerReferences");
    char *path = graph_path(a, r, o->namespace, o->name);
    json_set_cstr(a, meta, "uid", o->uid);
    for (size_t i = 0; i < count; i++) {
        struct json *gone = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, gone, "$patch", "delete");
        json_set_cstr(a, gone, "uid", uids[i]);
    }
    if (path && count)
        plan_patch(p, path, "application/strategic-merge-patch+json", patch, r->cache,
                   PLAN_TOLERATE_NOT_FOUND);
}

struct dependents {
    struct garbage *garbage;
    struct arena *arena;
    struct plan *plan;
    struct graph_resource *resource;
    const char *owner_uid;
    size_t found;
};

static bool cut_loose(void *ctx, struct object *o)
{
    struct dependents *d = ctx;
    if (d->found == ORPHANS_A_PASS)
        return false;
    d->found++;
    drop_references(d->arena, d->plan, d->resource, o, d->resource->definition ? object_json(o, d->arena) : NULL,
                    &d->owner_uid, 1);
    return true;
}

static bool find_blocking(void *ctx, struct object *o)
{
    struct dependents *d = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_json(o, &a);
    d->found += !tree;
    for (struct json *ref = json_first(json_path(tree, "metadata.ownerReferences")); ref; ref = ref->next)
        d->found += cstr_eq(json_path_cstr(ref, "uid"), d->owner_uid) && json_path_bool(ref, "blockOwnerDeletion", false);
    return !d->found;
}

static void enqueue(struct garbage *g, struct graph_resource *r, struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, 8192);
    char *key = graph_key(&a, &g->graph, r, o);
    if (key)
        controller_enqueue(g->unit.controller, key);
}

static bool enqueue_dependent(void *ctx, struct object *o)
{
    struct dependents *d = ctx;
    d->found++;
    enqueue(d->garbage, d->resource, o);
    return true;
}

static void each_dependent(struct dependents *d, bool (*fn)(void *ctx, struct object *o))
{
    struct graph *g = &d->garbage->graph;
    for (size_t i = 0; i < g->count; i++) {
        d->resource = &g->at[i];
        if (g->at[i].cache)
            cache_index_each(g->at[i].cache, "owner", d->owner_uid, fn, d);
    }
}

static bool on_waiting(void *ctx, struct object *o)
{
    struct dependents *d = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    d->found += o->deleting && has_finalizer(object_json(o, &a), FOREGROUND);
    return !d->found;
}

/* Has it a dependent whose deletion waits for dependents of its own? */
static bool waited_for(struct garbage *g, struct arena *a, const struct object *o)
{
    struct dependents d = {.garbage = g, .arena = a, .owner_uid = o->uid};
    each_dependent(&d, on_waiting);
    return d.found != 0;
}

/* Nobody waits for it any more. */
static void unblock(struct arena *a, struct plan *p, struct graph_resource *r,
                    const struct object *o, const struct json *tree)
{
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    struct json *refs = json_clone(a, json_path(tree, "metadata.ownerReferences"));
    char *path = graph_path(a, r, o->namespace, o->name);
    json_set_cstr(a, meta, "uid", o->uid);
    json_set(a, meta, "ownerReferences", refs);
    for (struct json *ref = json_first(refs); ref; ref = ref->next)
        json_set_bool(a, ref, "blockOwnerDeletion", false);
    if (path)
        plan_patch(p, path, "application/merge-patch+json", patch, r->cache,
                   PLAN_TOLERATE_NOT_FOUND);
}

static void tell_nowhere(struct garbage *g, struct plan *p, const struct graph_resource *r, const struct json *tree,
                         const struct json *ref)
{
    struct arena *a = plan_arena(p);
    struct json *about = json_clone(a, tree); /* it may be of a cache of metadata */
    json_set_cstr(a, about, "kind", r->kind);
    json_set_str(a, about, "apiVersion", str_of(arena_printf(a, "%s%s%s", r->group, r->group[0] ? "/" : "", r->version)));
    ctl_tell_once(&g->told, p, about, "Warning", "OwnerRefInvalidNamespace", "garbage-collector-controller",
                  arena_printf(a, "%s %s is namespaced and cannot own a cluster-scoped object, which is therefore "
                                  "never garbage collected: remove it from metadata.ownerReferences",
                               json_path_cstr(ref, "kind"), json_path_cstr(ref, "name")));
}

/* As a dependent: are there owners left to live for? */
static void as_dependent(struct garbage *g, struct arena *a, struct plan *p, const char *key,
                         struct graph_resource *r, struct object *o, const struct json *tree)
{
    const char *gone[CONFIRM_MAX];
    size_t there = 0, waits = 0, gone_count = 0, all = 0;
    bool blocks = false;

    struct json *refs = json_path(tree, "metadata.ownerReferences");
    for (struct json *ref = json_first(refs); ref; ref = ref->next, all++) {
        if (gone_count == CONFIRM_MAX) { /* the rest is looked at when these are dropped */
            there++;
            break;
        }
        switch (owner_state(g, a, key, o->namespace, ref)) {
        case OWNER_THERE: there++; break;
        case OWNER_WAITS:
            waits++;
            blocks |= json_path_bool(ref, "blockOwnerDeletion", false);
            gone[gone_count++] = json_path_cstr(ref, "uid");
            break;
        case OWNER_GONE: gone[gone_count++] = json_path_cstr(ref, "uid"); break;
        case OWNER_UNSURE: return;
        case OWNER_NOWHERE: tell_nowhere(g, p, r, tree, ref); return;
        }
    }
    if (all == 0 || o->deleting || gone_count == 0)
        return;
    if (there) { /* who waits need not wait for this one */
        drop_references(a, p, r, o, tree, gone, gone_count);
        return;
    }
    if (blocks && waited_for(g, a, o)) { /* a circle, where each would wait for the next */
        unblock(a, p, r, o, tree);
        plan_barrier(p);
    }
    char *path = graph_path(a, r, o->namespace, o->name);
    const char *how = waits && blocks ? "Foreground" : propagation_of(tree);
    if (path)
        plan_delete(p, path, o, policy(a, tree, how), r->cache);
}

static void remove_finalizer(struct arena *a, struct plan *p, struct graph_resource *r,
                             const struct object *o, const struct json *tree, const char *name)
{
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    struct json *keep = json_array_at(a, meta, "finalizers");
    char *path = graph_path(a, r, o->namespace, o->name);
    json_set_cstr(a, meta, "uid", o->uid);
    json_set_str(a, meta, "resourceVersion", json_path_str(tree, "metadata.resourceVersion"));
    for (struct json *f = json_first(json_path(tree, "metadata.finalizers")); f; f = f->next)
        if (!cstr_eq(json_cstr(f), name))
            json_append(a, keep, json_new_str(a, json_str(f)));
    if (!path)
        return;
    plan_barrier(p);
    plan_patch(p, path, "application/merge-patch+json", patch, r->cache, PLAN_TOLERATE_NOT_FOUND);
}

/* As an owner that is being deleted: see to the dependents, then let it go. */
static void as_owner(struct garbage *g, struct arena *a, struct plan *p, struct graph_resource *r,
                     struct object *o, const struct json *tree)
{
    struct dependents d = {.garbage = g, .arena = a, .plan = p, .owner_uid = o->uid};
    if (!o->deleting)
        return;
    if (has_finalizer(tree, ORPHAN)) {
        each_dependent(&d, cut_loose);
        if (d.found < ORPHANS_A_PASS)
            remove_finalizer(a, p, r, o, tree, ORPHAN);
        else
            plan_requeue(p, 1);
    } else if (has_finalizer(tree, FOREGROUND)) {
        if (!map_has(&g->waiting, str_of(o->uid)))
            each_dependent(&d, enqueue_dependent);
        d.found = 0;
        each_dependent(&d, find_blocking);
        if (!d.found)
            remove_finalizer(a, p, r, o, tree, FOREGROUND);
        else if (map_set(&g->waiting, str_of(o->uid), g, NULL) < 0)
            plan_requeue(p, RETRY_MS);
    }
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct garbage *g = ctx;
    struct graph_resource *r;
    const char *ns, *name;

    if (!graph_synced(&g->graph)) {
        plan_requeue(p, RETRY_MS);
        return 0;
    }
    int rc = graph_key_parse(&g->graph, a, key, &r, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(r->cache, ns, name);
    struct json *tree = object_json(o, a);
    if (!tree)
        return o ? -E_NOMEM : 0;
    as_owner(g, a, p, r, o, tree);
    as_dependent(g, a, p, key, r, o, tree);
    return 0;
}

/* ---- wiring ---- */

static struct object *cached_owner(struct garbage *g, const char *ns, const struct json *ref, struct graph_resource **ret_resource)
{
    struct graph_resource *r = graph_find(&g->graph, json_path_cstr(ref, "apiVersion"), json_path_cstr(ref, "kind"));
    struct object *o = r ? cache_get(r->cache, r->namespaced ? ns : "", json_path_cstr(ref, "name")) : NULL;
    *ret_resource = r;
    return o && cstr_eq(o->uid, json_path_cstr(ref, "uid")) ? o : NULL;
}

/* Nearly every change is of something whose owners are well. */
static bool needs_look(struct garbage *g, const struct object *o, const struct json *tree)
{
    if (o->deleting || !tree)
        return !tree || json_count(json_path(tree, "metadata.finalizers"));
    for (struct json *ref = json_first(json_path(tree, "metadata.ownerReferences")); ref; ref = ref->next) {
        struct graph_resource *r;
        const struct object *owner = cached_owner(g, o->namespace, ref, &r);
        if (!owner || owner->deleting)
            return true;
    }
    return false;
}

static void enqueue_owners(struct garbage *g, struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, (size_t)64 * 1024 * 1024);
    struct json *refs = json_path(object_json(o, &a), "metadata.ownerReferences");
    for (struct json *ref = json_first(refs); ref; ref = ref->next) {
        struct graph_resource *r;
        struct object *owner = cached_owner(g, o->namespace, ref, &r);
        if (owner && owner->deleting)
            enqueue(g, r, owner);
    }
}

static void changed(void *ctx, struct graph_resource *r, struct object *old, struct object *new)
{
    struct garbage *g = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (old && g->waiting.count) /* it may have been what an owner waits for, and be no more */
        enqueue_owners(g, old);
    if (new && needs_look(g, new, object_read(new, &a)))
        enqueue(g, r, new);
    if (!old || (new && cstr_eq(old->uid, new->uid))) /* a new list may show another under the name */
        return;
    struct dependents d = {.garbage = g, .owner_uid = old->uid};
    each_dependent(&d, enqueue_dependent);
    if (d.found) /* we saw it go: they need not ask, each for itself */
        note_absent(g, absent_key(&a, r, old->namespace, old->name, old->uid));
    map_remove(&g->told, str_of(old->uid));
    map_remove(&g->waiting, str_of(old->uid));
}

static void done(struct ctl_unit *u)
{
    struct garbage *g = (struct garbage *)u;
    while (!list_empty(&g->confirms)) {
        struct confirm *c = LIST_FIRST(&g->confirms, struct confirm, link);
        client_cancel(&u->client, c->call);
        confirm_free(c);
    }
    graph_done(&g->graph);
    map_done(&g->absent, NULL);
    map_done(&g->waiting, NULL);
    map_done(&g->told, NULL);
}

int garbage_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct garbage), "garbage-collector", reconcile, &u);
    if (rc < 0)
        return rc;
    struct garbage *g = (struct garbage *)u;
    u->done = done;
    list_init(&g->confirms);
    return graph_init(&g->graph, u, changed, g);
}
