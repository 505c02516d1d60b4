/* Decides on one object, as an owner and as a dependent. See garbage.h. */
#include "controlplane/controllers/objects/garbage.h"

#include "lib/base/limits.h"

#define MERGE_PATCH "application/merge-patch+json"

enum { ORPHANS_PER_PASS = 250 };

struct item {
    struct garbage *garbage;
    struct plan *plan;
    struct arena *arena;
    const struct graph_resource *resource;
    const struct object *object;
    const struct json *tree;
};

bool garbage_has_finalizer(const struct json *tree, const char *name)
{
    for (const struct json *f = json_first(json_path(tree, "metadata.finalizers")); f; f = f->next)
        if (cstr_eq(json_cstr(f), name))
            return true;
    return false;
}

static const struct json *first_reference(const struct json *tree)
{
    return json_first(json_path(tree, "metadata.ownerReferences"));
}

static void enqueue(struct garbage *g, const struct graph_resource *r, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *key = arena_printf(&a, "%s/%s/%s", r->id, o->namespace, o->name);
    if (key)
        controller_enqueue(g->unit.controller, key);
}

/* ---- the dependents of an owner ---- */

struct dependents {
    struct garbage *garbage;
    const char *owner_uid;
    struct plan *plan;
    const struct graph_resource *resource; /* of the one that is visited */
    size_t found;
};

/* Returns how many the visitor has found. */
static size_t each_dependent(struct dependents d, bool (*visit)(void *dependents, struct object *o))
{
    const struct graph_resource *r;
    LIST_EACH (r, &d.garbage->listener.graph->resources, link) {
        d.resource = r;
        if (r->cache)
            cache_index_each(r->cache, "owner", d.owner_uid, visit, &d);
    }
    return d.found;
}

bool garbage_has_dependents(const struct garbage *g, const char *uid)
{
    const struct graph_resource *r;
    LIST_EACH (r, &g->listener.graph->resources, link) {
        if (r->cache && cache_index_count(r->cache, "owner", uid))
            return true;
    }
    return false;
}

static bool enqueue_dependent(void *dependents, struct object *o)
{
    const struct dependents *d = dependents;
    enqueue(d->garbage, d->resource, o);
    return true;
}

void garbage_enqueue_dependents(struct garbage *g, const char *uid)
{
    each_dependent((struct dependents){.garbage = g, .owner_uid = uid}, enqueue_dependent);
}

static bool find_blocking(void *dependents, struct object *o)
{
    struct dependents *d = dependents;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_json(o, &a);
    d->found += !tree;
    for (const struct json *ref = first_reference(tree); ref; ref = ref->next)
        d->found += cstr_eq(json_path_cstr(ref, "uid"), d->owner_uid) &&
                    json_path_bool(ref, "blockOwnerDeletion", false);
    return !d->found;
}

static bool find_waiting(void *dependents, struct object *o)
{
    struct dependents *d = dependents;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    d->found += o->deleting && garbage_has_finalizer(object_json(o, &a), GARBAGE_FOREGROUND);
    return !d->found;
}

/* ---- writes ---- */

/* A merge patch replaces a whole list, so it applies only to the version that was read. */
static void replace_list(const struct item *it, const char *name, struct json *list)
{
    struct arena *a = it->arena;
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    const char *path = graph_path(a, it->resource, it->object->namespace, it->object->name);
    json_set_cstr(a, meta, "uid", it->object->uid);
    json_set_str(a, meta, "resourceVersion", json_path_str(it->tree, "metadata.resourceVersion"));
    json_set(a, meta, name, list);
    if (!a->failed)
        plan_patch(it->plan, path, MERGE_PATCH, patch, graph_seen(it->resource),
                   PLAN_TOLERATE_NOT_FOUND);
}

/* uids: a set. Only built-in resources are known to support strategic merge patches, which do not
 * conflict with other writes. */
static void remove_references(const struct item *it, const struct map *uids)
{
    struct arena *a = it->arena;
    struct json *kept = json_new(a, JSON_ARRAY), *patch = json_new(a, JSON_OBJECT);
    struct json *meta = json_object_at(a, patch, "metadata");
    struct json *removed = json_array_at(a, meta, "ownerReferences");
    for (const struct json *ref = first_reference(it->tree); ref; ref = ref->next) {
        if (!map_has(uids, json_path_str(ref, "uid"))) {
            json_append(a, kept, json_clone(a, ref));
            continue;
        }
        struct json *directive = json_append(a, removed, json_new(a, JSON_OBJECT));
        json_set_cstr(a, directive, "$patch", "delete");
        json_set_str(a, directive, "uid", json_path_str(ref, "uid"));
    }
    if (it->resource->type.origin != GRAPH_BUILT_IN) {
        replace_list(it, "ownerReferences", kept);
        return;
    }
    const char *path = graph_path(a, it->resource, it->object->namespace, it->object->name);
    json_set_cstr(a, meta, "uid", it->object->uid);
    if (!a->failed)
        plan_patch(it->plan, path, "application/strategic-merge-patch+json", patch,
                   graph_seen(it->resource), PLAN_TOLERATE_NOT_FOUND);
}

static void remove_finalizer(const struct item *it, const char *name)
{
    struct json *kept = json_new(it->arena, JSON_ARRAY);
    const struct json *finalizers = json_path(it->tree, "metadata.finalizers");
    for (const struct json *f = json_first(finalizers); f; f = f->next)
        if (!cstr_eq(json_cstr(f), name))
            json_append(it->arena, kept, json_clone(it->arena, f));
    plan_barrier(it->plan);
    replace_list(it, "finalizers", kept);
}

static void unblock_owners(const struct item *it)
{
    struct json *references =
        json_clone(it->arena, json_path(it->tree, "metadata.ownerReferences"));
    for (struct json *ref = json_first(references); ref; ref = ref->next)
        if (json_path_bool(ref, "blockOwnerDeletion", false))
            json_set_bool(it->arena, ref, "blockOwnerDeletion", false);
    replace_list(it, "ownerReferences", references);
}

/* Only the version that was read: it may have been orphaned or adopted since. */
static void delete_item(const struct item *it, const char *propagation)
{
    struct arena *a = it->arena;
    struct json *options = json_new(a, JSON_OBJECT);
    const char *path = graph_path(a, it->resource, it->object->namespace, it->object->name);
    json_set_cstr(a, options, "kind", "DeleteOptions");
    json_set_cstr(a, options, "apiVersion", "v1");
    json_set_cstr(a, options, "propagationPolicy", propagation);
    json_set_path(a, options, "preconditions.resourceVersion",
                  json_clone(a, json_path(it->tree, "metadata.resourceVersion")));
    if (path)
        plan_delete(it->plan, path, it->object, options, graph_seen(it->resource));
}

static void warn(const struct item *it, const char *reason, const char *message)
{
    const struct graph_type *type = &it->resource->type;
    struct arena *a = it->arena;
    struct json *about = json_clone(a, it->tree); /* a metadata cache has another kind */
    json_set_cstr(a, about, "kind", type->kind);
    json_set_str(
        a, about, "apiVersion",
        str_of(arena_printf(a, "%s%s%s", type->group, type->group[0] ? "/" : "", type->version)));
    if (!a->failed)
        ctl_tell_once(&it->garbage->told, it->plan, about, "Warning", reason,
                      "garbage-collector-controller", message);
}

/* ---- as a dependent ---- */

static void *group_hash(struct str group)
{
    return (void *)(uintptr_t)(str_hash(group) | 1); /* a number, never followed */
}

/* With its terminator, so that it can be enqueued from the map. */
static struct str unserved_key(const char *key)
{
    return str_make(key, strlen(key) + 1);
}

/* An unknown kind gets no event: its CRD is often installed a moment later. */
static void await_resource(const struct item *it, const char *key, const struct json *ref)
{
    struct garbage *g = it->garbage;
    const struct graph_resource *r = graph_find(g->listener.graph, ref);
    const struct object *owner = owner_cached(r, it->object->namespace, ref);
    if (map_set(&g->unserved, unserved_key(key), group_hash(graph_reference_group(ref)), NULL) < 0)
        plan_requeue(it->plan, GARBAGE_RETRY_MS);
    if (r && (!owner || owner->deleting))
        warn(it, "OwnerRefNotServed",
             arena_printf(it->arena,
                          "%s %s of apiVersion %s cannot be looked up, so this object is not "
                          "garbage collected: correct metadata.ownerReferences (served versions: "
                          "%s), or delete the object",
                          r->type.kind, json_path_cstr(ref, "name"),
                          json_path_cstr(ref, "apiVersion"), r->type.versions));
}

static void report_invalid(const struct item *it, const struct json *ref)
{
    warn(it, "OwnerRefInvalidNamespace",
         arena_printf(it->arena,
                      "%s %s is namespaced and cannot own a cluster-scoped object, which is "
                      "therefore never garbage collected: remove it from metadata.ownerReferences",
                      json_path_cstr(ref, "kind"), json_path_cstr(ref, "name")));
}

static void report_elsewhere(const struct item *it, const struct json *ref)
{
    warn(it, "OwnerRefInvalidNamespace",
         arena_printf(it->arena,
                      "%s %s does not exist in namespace %s and counts as deleted: an owner must "
                      "be in the namespace of its dependents",
                      json_path_cstr(ref, "kind"), json_path_cstr(ref, "name"),
                      it->object->namespace));
}

struct owners {
    struct map leaving; /* uids of those that are absent or waiting */
    bool present, waiting, blocked;
};

/* False: some owner's state is not known, and the object is left as it is. */
static bool classify_owners(const struct item *it, const char *key, struct owners *owners)
{
    bool known = true;
    for (const struct json *ref = first_reference(it->tree); ref; ref = ref->next) {
        enum owner_state state = owner_state_of(it->garbage, it->plan, it->object->namespace, ref);
        if (state == OWNER_UNSERVED)
            await_resource(it, key, ref);
        if (state == OWNER_INVALID)
            report_invalid(it, ref);
        if (state == OWNER_ELSEWHERE)
            report_elsewhere(it, ref);
        if (state == OWNER_UNSERVED || state == OWNER_INVALID)
            return false;
        known &= state != OWNER_PENDING;
        owners->present |= state == OWNER_PRESENT;
        owners->waiting |= state == OWNER_WAITING;
        owners->blocked |=
            state == OWNER_WAITING && json_path_bool(ref, "blockOwnerDeletion", false);
        if (state == OWNER_ABSENT || state == OWNER_ELSEWHERE || state == OWNER_WAITING)
            it->arena->failed |=
                map_set(&owners->leaving, json_path_str(ref, "uid"), owners, NULL) < 0;
    }
    return known;
}

static void collect(const struct item *it, const struct owners *owners)
{
    struct garbage *g = it->garbage;
    const struct dependents own = {.garbage = g, .owner_uid = it->object->uid};
    if (owners->waiting && !graph_complete(g->listener.graph))
        plan_requeue(it->plan, GARBAGE_RETRY_MS);
    else if (owners->blocked && each_dependent(own, find_waiting))
        unblock_owners(it); /* in a cycle, each would wait for the next */
    else if (owners->waiting && garbage_has_dependents(g, it->object->uid))
        delete_item(it, "Foreground");
    else if (garbage_has_finalizer(it->tree, GARBAGE_ORPHAN))
        delete_item(it, "Orphan");
    else
        delete_item(it, garbage_has_finalizer(it->tree, GARBAGE_FOREGROUND) ? "Foreground"
                                                                            : "Background");
}

static void as_dependent(const struct item *it, const char *key)
{
    struct owners owners = {0};
    if (classify_owners(it, key, &owners) && owners.leaving.count) {
        if (owners.present)
            remove_references(it, &owners.leaving);
        else
            collect(it, &owners);
    }
    map_done(&owners.leaving, NULL);
}

/* ---- as an owner that is being deleted ---- */

static bool orphan_dependent(void *dependents, struct object *o)
{
    struct dependents *d = dependents;
    struct arena a CLEANUP_ARENA;
    struct map owner = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (d->found == ORPHANS_PER_PASS)
        return false;
    d->found++;
    a.failed = map_set(&owner, str_of(d->owner_uid), d, NULL) < 0;
    remove_references(&(struct item){d->garbage, d->plan, &a, d->resource, o, object_json(o, &a)},
                      &owner);
    map_done(&owner, NULL);
    plan_arena(d->plan)->failed |= a.failed;
    return true;
}

static void as_owner(const struct item *it)
{
    struct garbage *g = it->garbage;
    const struct str uid = str_of(it->object->uid);
    const struct dependents own = {.garbage = g, .owner_uid = uid.p, .plan = it->plan};
    const bool orphans = garbage_has_finalizer(it->tree, GARBAGE_ORPHAN);
    if (!orphans && !garbage_has_finalizer(it->tree, GARBAGE_FOREGROUND))
        return;
    if (!graph_complete(g->listener.graph)) {
        plan_requeue(it->plan, GARBAGE_RETRY_MS);
    } else if (!orphans) {
        if (!map_has(&g->waiting, uid))
            garbage_enqueue_dependents(g, uid.p);
        if (!each_dependent(own, find_blocking))
            remove_finalizer(it, GARBAGE_FOREGROUND);
        else if (map_set(&g->waiting, uid, g, NULL) < 0)
            plan_requeue(it->plan, GARBAGE_RETRY_MS);
    } else if (each_dependent(own, orphan_dependent) < ORPHANS_PER_PASS) {
        remove_finalizer(it, GARBAGE_ORPHAN);
    } else {
        plan_requeue(it->plan, 1);
    }
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct garbage *g = ctx;
    struct item it = {.garbage = g, .plan = p, .arena = a};
    struct str rest = str_of(key), id = {0};
    const char *ns, *name;
    int rc =
        str_split(&rest, '/', &id) && rest.p ? controller_key(a, rest.p, &ns, &name) : -E_SYNTAX;
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    if (!graph_usable(g->listener.graph))
        return 0;
    map_remove(&g->unserved, unserved_key(key));
    it.resource = graph_get(g->listener.graph, id);
    it.object = it.resource && it.resource->cache ? cache_get(it.resource->cache, ns, name) : NULL;
    it.tree = object_json(it.object, a);
    if (!it.tree)
        return it.object ? -E_NOMEM : 0;
    if (it.object->deleting)
        as_owner(&it);
    else
        as_dependent(&it, key);
    return 0;
}

/* ---- changes ---- */

/* Nearly every change is of an object whose owners are all present. */
static bool needs_reconcile(const struct garbage *g, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = object_read(o, &a);
    if (o->deleting || !tree)
        return !tree || json_count(json_path(tree, "metadata.finalizers"));
    for (const struct json *ref = first_reference(tree); ref; ref = ref->next) {
        const struct object *owner =
            owner_cached(graph_find(g->listener.graph, ref), o->namespace, ref);
        if (!owner || owner->deleting)
            return true;
    }
    return false;
}

static void enqueue_waiting_owners(struct garbage *g, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (const struct json *ref = first_reference(object_read(o, &a)); ref; ref = ref->next) {
        const struct graph_resource *r = graph_find(g->listener.graph, ref);
        const struct object *owner = owner_cached(r, o->namespace, ref);
        if (owner && owner->deleting)
            enqueue(g, r, owner);
    }
}

static void forget(struct garbage *g, const struct graph_resource *r, const struct object *o)
{
    map_remove(&g->told, str_of(o->uid));
    map_remove(&g->waiting, str_of(o->uid));
    if (g->unserved.count)
        enqueue(g, r, o);
}

static void changed(void *ctx, struct graph_resource *r, struct object *old, struct object *new)
{
    struct garbage *g = ctx;
    /* After a relist, another object may have the name. */
    const bool same = old && new && cstr_eq(old->uid, new->uid);
    if (old && g->waiting.count)
        enqueue_waiting_owners(g, old);
    if (old && !same) {
        owner_deleted(g, r, old);
        forget(g, r, old);
    }
    if (new && !same)
        owner_added(g, new);
    if (new && needs_reconcile(g, new))
        enqueue(g, r, new);
}

static void resource_added(void *ctx, struct graph_resource *r)
{
    struct garbage *g = ctx;
    struct map_iter it;
    struct str key;
    void *group;
    for (map_iter_init(&g->unserved, &it); map_iter_next(&g->unserved, &it, &key, &group);)
        if (group == group_hash(str_of(r->type.group)))
            controller_enqueue(g->unit.controller, key.p);
}

struct removal {
    struct garbage *garbage;
    const struct graph_resource *resource;
    bool deleted;
};

/* The watch may end before it has reported the last deletions. */
static bool remove_cached(void *removal, struct object *o)
{
    const struct removal *w = removal;
    struct garbage *g = w->garbage;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = w->deleted ? object_json(o, &a) : NULL;
    if (tree && !json_count(json_path(tree, "metadata.finalizers")))
        owner_deleted(g, w->resource, o);
    else
        garbage_enqueue_dependents(g, o->uid);
    if (g->waiting.count)
        enqueue_waiting_owners(g, o);
    forget(g, w->resource, o);
    return true;
}

static void resource_removing(void *ctx, struct graph_resource *r, bool deleted)
{
    if (r->cache)
        cache_each(r->cache, remove_cached, &(struct removal){ctx, r, deleted});
}

static void done(struct ctl_unit *u)
{
    struct garbage *g = (struct garbage *)u;
    owners_done(g);
    graph_close(&g->listener);
    map_done(&g->waiting, NULL);
    map_done(&g->unserved, NULL);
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
    owners_init(g);
    g->listener = (struct graph_listener){
        .ctx = g, .changed = changed, .added = resource_added, .removing = resource_removing};
    return graph_open(c, &g->listener);
}
