/*
 * Selectors of services and owners. See spread_default.h. What was found for a class is kept until a service
 * changes: selectors of owners never do.
 */
#include "controlplane/scheduler/plugins/spread_default.h"

#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

enum { KEPT = 64 };

struct kept {
    uint64_t class; /* its id; 0: none */
    struct arena arena;
    struct selector selectors[2]; /* of all its services, of its owner */
    size_t count;
};

struct spread_default {
    struct cache *services, *owners[3];
    struct cache_listener *listener;
    struct kept kept[KEPT];
};

static const struct {
    const char *api_version, *kind, *path;
} owners[] = {{"apps/v1", "ReplicaSet", "/apis/apps/v1/replicasets"},
              {"apps/v1", "StatefulSet", "/apis/apps/v1/statefulsets"},
              {"v1", "ReplicationController", "/api/v1/replicationcontrollers"}};

static void forget_all(struct spread_default *d)
{
    for (size_t i = 0; i < KEPT; i++) {
        arena_done(&d->kept[i].arena);
        d->kept[i].class = 0;
    }
}

static void service_changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    forget_all(ctx);
}

int spread_default_new(struct cache_set *caches, struct spread_default **ret_d)
{
    struct cache_handlers h = {.changed = service_changed};
    struct spread_default *d = mem_zalloc(sizeof *d);
    if (!d)
        return -E_NOMEM;
    int rc = cache_set_get(caches, "/api/v1/services", &d->services);
    if (rc == 0)
        rc = cache_index_add(d->services, "selects", labels_index_selects);
    if (rc == 0)
        rc = cache_listen(d->services, &h, d, &d->listener);
    for (size_t i = 0; rc == 0 && i < sizeof owners / sizeof owners[0]; i++)
        rc = cache_set_get(caches, owners[i].path, &d->owners[i]);
    if (rc < 0)
        spread_default_free(d);
    else
        *ret_d = d;
    return rc;
}

void spread_default_free(struct spread_default *d)
{
    if (!d)
        return;
    cache_unlisten(d->listener);
    forget_all(d);
    mem_free(d);
}

struct look {
    struct arena *arena;
    const struct json *labels;
    struct json *selected; /* those of the labels that a matching service selects */
};

static void keep(struct kept *k, const struct selector *s)
{
    if (s->term_count || s->nothing)
        k->selectors[k->count++] = *s;
}

static bool add_service(void *ctx, struct object *o)
{
    struct look *l = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *map = json_path(object_json(o, &a), "spec.selector");
    CLEANUP_JSON_INDEX struct json_index labels = json_index_of(l->labels);
    for (const struct json *m = json_first(map); m; m = m->next)
        if (!json_equal(json_index_get(&labels, m->key), m))
            return true;
    json_add_missing(l->arena, l->selected, map);
    return true;
}

static void add_owner(struct spread_default *d, struct kept *k, const struct sched_class *class)
{
    const struct json *owner = json_first(json_path(class->tree, "metadata.ownerReferences"));
    struct arena a CLEANUP_ARENA;
    struct selector s = {0};
    size_t i = 0, count = sizeof owners / sizeof owners[0];
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    while (i < count && !(cstr_eq(json_path_cstr(owner, "kind"), owners[i].kind) &&
                          cstr_eq(json_path_cstr(owner, "apiVersion"), owners[i].api_version)))
        i++;
    if (i == count)
        return;
    struct object *o = cache_get(d->owners[i], class->namespace->name, json_path_cstr(owner, "name"));
    const struct json *selector = json_path(o ? object_json(o, &a) : NULL, "spec.selector");
    int rc = cstr_eq(owners[i].kind, "ReplicationController")
                 ? selector_from_map(&k->arena, selector, &s)
                 : selector_from_object(&k->arena, selector, &s, NULL);
    if (o && rc == 0)
        keep(k, &s);
    else
        k->class = 0; /* not seen yet: the next pod asks again */
}

size_t spread_default_selectors(struct spread_default *d, const struct sched_class *class,
                                const struct selector **ret_selectors)
{
    struct kept *k = &d->kept[class->id % KEPT];
    *ret_selectors = k->selectors;
    if (k->class == class->id)
        return k->count;
    struct selector services;
    arena_done(&k->arena);
    arena_init(&k->arena, LIMIT_OBJECT_BYTES);
    k->class = class->id;
    k->count = 0;
    struct look l = {&k->arena, class->labels, json_new(&k->arena, JSON_OBJECT)};
    labels_candidate_selectors(d->services, class->tree, add_service, &l);
    if (json_count(l.selected) && selector_from_map(&k->arena, l.selected, &services) == 0)
        keep(k, &services);
    add_owner(d, k, class);
    return k->count;
}
