/* See inventory.h. */
#include "controlplane/scheduler/devices/inventory.h"

#include <stdio.h>

#include "controlplane/scheduler/devices/counters.h"
#include "controlplane/scheduler/devices/reservation.h"
#include "controlplane/scheduler/plugins/plugins.h"
#include "kube/quota/quota.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/node_selector.h"
#include "lib/codec/taint.h"

#define MANY_NODES "*"

struct decoded {
    struct arena arena;
    const struct json *tree;
};

static void decoded_free(void *value)
{
    struct decoded *d = value;
    if (d)
        arena_done(&d->arena);
    mem_free(d);
}

const struct json *inventory_tree(struct inventory *v, const struct object *o)
{
    struct decoded *d = map_get(&v->decoded, str_of(o->uid));
    if (d)
        return d->tree;
    d = mem_zalloc(sizeof *d);
    if (!d)
        return NULL;
    arena_init(&d->arena, LIMIT_RECONCILE_ARENA);
    d->tree = object_json(o, &d->arena);
    if (d->tree && map_set(&v->decoded, str_of(o->uid), d, NULL) == 0)
        return d->tree;
    decoded_free(d);
    return NULL;
}

/* ---- who holds a device ---- */

struct result_walk {
    struct inventory *inventory;
    struct device_id id;
    void (*fn)(void *ctx, const struct json *result);
    void *ctx;
    int rc;
};

static void walk_allocation(const struct result_walk *w, const struct json *allocation)
{
    for (const struct json *r = json_first(json_path(allocation, "devices.results")); r;
         r = r->next)
        if (!json_path_bool(r, "adminAccess", false) && device_id_equal(device_of_result(r), w->id))
            w->fn(w->ctx, r);
}

static void walk_reservation(void *walk, void *reservation)
{
    for (const struct pod_claim *c = ((struct reservation *)reservation)->claims; c; c = c->next)
        walk_allocation(walk, c->allocation);
}

static bool walk_claim(void *walk, struct object *o)
{
    struct result_walk *w = walk;
    const struct json *claim = inventory_tree(w->inventory, o);
    walk_allocation(w, json_path(claim, "status.allocation"));
    w->rc = claim ? 0 : -E_NOMEM;
    return claim != NULL;
}

int inventory_each_result(struct inventory *v, struct device_id id,
                          void (*fn)(void *ctx, const struct json *result), void *ctx)
{
    char key[DEVICES_KEY];
    struct result_walk w = {v, id, fn, ctx, 0};
    selector_index_each(&v->assumed, device_key(id, key), walk_reservation, &w);
    cache_index_each(v->claims, "device", key, walk_claim, &w);
    return w.rc;
}

static void note_use(void *ctx, const struct json *result)
{
    enum device_use *use = ctx;
    if (*use != DEVICE_TAKEN)
        *use = json_path_str(result, "shareID").n ? DEVICE_SHARED : DEVICE_TAKEN;
}

enum device_use inventory_use(struct inventory *v, struct device_id id)
{
    char key[DEVICES_KEY];
    if (cache_index_count(v->claims, "whole-device", device_key(id, key)))
        return DEVICE_TAKEN;
    enum device_use use = cache_index_count(v->claims, "device", key) ? DEVICE_SHARED : DEVICE_FREE;
    selector_index_each(&v->assumed, key, walk_reservation,
                        &(struct result_walk){v, id, note_use, &use, 0});
    return use;
}

/* ---- extended resources ---- */

struct class_choice {
    struct inventory *inventory;
    const char *name, *created;
};

/* The newest class wins, then the first by name. */
static bool choose_class(void *ctx, struct object *o)
{
    struct class_choice *c = ctx;
    const char *created =
        json_path_cstr(inventory_tree(c->inventory, o), "metadata.creationTimestamp");
    int order = c->name ? strcmp(created, c->created) : 1;
    if (order > 0 || (order == 0 && strcmp(o->name, c->name) < 0))
        *c = (struct class_choice){c->inventory, o->name, created};
    return true;
}

const char *inventory_class_of(struct inventory *v, const char *resource)
{
    struct class_choice c = {.inventory = v};
    if (v && v->classes)
        cache_index_each(v->classes, "resource", resource, choose_class, &c);
    return c.name;
}

/* ---- offers ---- */

struct gathering {
    struct inventory *inventory;
    struct arena *arena;
    struct gathered {
        struct gathered *next;
        const struct object *object;
    } *slices;
    int64_t generation, peers; /* of the slice that is looked at */
    bool outdated;
};

static bool gather(void *ctx, struct object *o)
{
    struct gathering *g = ctx;
    struct gathered *new = arena_alloc(g->arena, sizeof *new), **at = &g->slices;
    if (!new)
        return false;
    while (*at && strcmp((*at)->object->name, o->name) < 0)
        at = &(*at)->next;
    *new = (struct gathered){*at, o};
    *at = new;
    return true;
}

static bool count_peer(void *ctx, struct object *o)
{
    struct gathering *g = ctx;
    int64_t generation = json_path_i64(inventory_tree(g->inventory, o), "spec.pool.generation", 0);
    g->outdated |= generation > g->generation;
    g->peers += generation == g->generation;
    return true;
}

static bool reaches(const struct json *reach, const struct sched_node *node)
{
    const struct json *selector = json_get(reach, "nodeSelector");
    if (!json_absent(selector))
        return node_selector_matches(selector, node->name, node->labels);
    return json_path_bool(reach, "allNodes", false) ||
           cstr_eq(json_path_cstr(reach, "nodeName"), node->name);
}

/* Returns the new end of the list. */
static struct candidate **add_candidates(struct gathering *g, const struct json *spec,
                                         const struct sched_node *node, struct candidate **end)
{
    struct inventory *v = g->inventory;
    bool each = json_path_bool(spec, "perDeviceNodeSelection", false);
    char key[DEVICES_KEY];
    if (!each && !reaches(spec, node))
        return end;
    g->generation = json_path_i64(spec, "pool.generation", 0);
    g->peers = 0;
    g->outdated = false;
    cache_index_each(v->slices, "pool", device_pool_key(device_of_slice(spec, NULL), key),
                     count_peer, g);
    for (const struct json *d = json_first(json_get(spec, "devices")); d && !g->outdated;
         d = d->next) {
        struct candidate *o = !each || reaches(d, node) ? arena_alloc(g->arena, sizeof *o) : NULL;
        if (!o)
            continue;
        *o = (struct candidate){
            .id = device_of_slice(spec, d), .device = d, .reach = each ? d : spec};
        o->incomplete = g->peers != json_path_i64(spec, "pool.resourceSliceCount", 0);
        o->generation = g->generation;
        o->use = inventory_use(v, o->id);
        o->shareable = json_path_bool(d, "allowMultipleAllocations", false);
        *end = o;
        end = &o->next;
    }
    return end;
}

static struct candidate *binding_conditions_last(struct candidate *all)
{
    struct candidate *first[2] = {NULL, NULL}, **end[2] = {&first[0], &first[1]};
    for (struct candidate *o = all; o; o = o->next) {
        bool waits = json_count(json_get(o->device, "bindingConditions")) > 0;
        *end[waits] = o;
        end[waits] = &o->next;
    }
    *end[1] = NULL;
    *end[0] = first[1];
    return first[0];
}

struct candidate *inventory_candidates(struct inventory *v, struct arena *a,
                                       const struct sched_node *node)
{
    struct gathering g = {.inventory = v, .arena = a};
    struct candidate *first = NULL, **end = &first;
    cache_index_each(v->slices, "node", node->name, gather, &g);
    cache_index_each(v->slices, "node", MANY_NODES, gather, &g);
    for (const struct gathered *s = g.slices; s; s = s->next) {
        const struct json *slice = inventory_tree(v, s->object);
        a->failed |= !slice;
        end = add_candidates(&g, json_get(slice, "spec"), node, end);
    }
    return binding_conditions_last(first);
}

/* ---- taints ---- */

struct tolerance {
    struct inventory *inventory;
    struct device_id id;
    const struct json *tolerations;
    bool holds;
};

static bool taint_repels(const struct json *taint, const struct json *tolerations)
{
    struct str effect = json_path_str(taint, "effect");
    return (str_is(effect, "NoSchedule") || str_is(effect, "NoExecute")) &&
           !taint_tolerated(tolerations, taint);
}

static bool try_rule(void *ctx, struct object *o)
{
    struct tolerance *t = ctx;
    const struct json *rule = inventory_tree(t->inventory, o);
    t->holds = rule && !(device_rule_selects(rule, t->id) &&
                         taint_repels(json_path(rule, "spec.taint"), t->tolerations));
    return t->holds;
}

bool inventory_tolerated(struct inventory *v, const struct candidate *o,
                         const struct json *tolerations)
{
    struct tolerance t = {v, o->id, tolerations, true};
    for (const struct json *own = json_first(json_get(o->device, "taints")); own; own = own->next)
        if (taint_repels(own, tolerations))
            return false;
    cache_each(v->rules, try_rule, &t);
    return t.holds;
}

/* ---- caches ---- */

static void index_node(const struct json *slice, void (*emit)(void *, const char *), void *arg)
{
    const char *node = json_path_cstr(slice, "spec.nodeName");
    emit(arg, node[0] ? node : MANY_NODES);
}

static void index_device(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    char key[DEVICES_KEY];
    for (const struct json *r = devices_first_result(claim); r; r = r->next)
        if (!json_path_bool(r, "adminAccess", false))
            emit(arg, device_key(device_of_result(r), key));
}

static void index_whole_device(const struct json *claim, void (*emit)(void *, const char *),
                               void *arg)
{
    char key[DEVICES_KEY];
    for (const struct json *r = devices_first_result(claim); r; r = r->next)
        if (!json_path_bool(r, "adminAccess", false) && !json_path_str(r, "shareID").n)
            emit(arg, device_key(device_of_result(r), key));
}

static void index_resource(const struct json *class, void (*emit)(void *, const char *), void *arg)
{
    char implicit[DEVICES_KEY];
    STR_MUST_FORMAT(implicit, sizeof implicit, QUOTA_DEVICE_CLASS "%s",
                    json_path_cstr(class, "metadata.name"));
    emit(arg, implicit);
    emit(arg, json_path_cstr(class, "spec.extendedResourceName"));
}

static void retry(void *ctx)
{
    struct inventory *v = ctx;
    v->generation++;
    counters_forget(v, NULL);
    v->host->retry(v->host, &sched_dynamic_resources, true);
}

static void touch_node(void *inventory, const char *node)
{
    struct inventory *v = inventory;
    v->generation += cstr_eq(node, MANY_NODES);
    sched_state_touch(v->host->state, map_get(&v->host->state->nodes, str_of(node)));
}

static bool touch_slice(void *inventory, struct object *slice)
{
    index_node(inventory_tree(inventory, slice), touch_node, inventory);
    return true;
}

static void touch_pool(void *inventory, const char *pool)
{
    struct inventory *v = inventory;
    counters_forget(v, pool);
    cache_index_each(v->slices, "pool", pool, touch_slice, v);
    v->host->retry(v->host, &sched_dynamic_resources, false);
}

void inventory_claim_changed(struct inventory *v, const struct json *claim,
                             const struct json *allocation)
{
    char key[DEVICES_KEY];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", json_path_cstr(claim, "metadata.namespace"),
                    json_path_cstr(claim, "metadata.name"));
    cache_index_each(v->pods, "resource-claim", key, v->host->retry_pod, v->host);
    reservations_wake(v, key);
    for (const struct json *r = json_first(json_path(allocation, "devices.results")); r;
         r = r->next)
        touch_pool(v, device_pool_key(device_of_result(r), key));
}

static void forget(struct inventory *v, const struct object *old)
{
    if (old)
        decoded_free(map_remove(&v->decoded, str_of(old->uid)));
}

static void claim_changed(void *ctx, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *was = object_read(old, &a), *is = object_read(new, &a);
    forget(ctx, old);
    inventory_claim_changed(ctx, was, json_path(was, "status.allocation"));
    inventory_claim_changed(ctx, is, json_path(is, "status.allocation"));
    if (a.failed)
        retry(ctx);
}

static void slice_changed(void *ctx, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct object *both[] = {old, new};
    forget(ctx, old);
    for (size_t i = 0; i < 2; i++) {
        const struct json *slice = object_read(both[i], &a);
        if (!both[i])
            continue;
        index_node(slice, touch_node, ctx);
        devices_index_pool(slice, touch_pool, ctx);
    }
    if (a.failed)
        retry(ctx);
}

static void other_changed(void *ctx, struct object *old, struct object *new)
{
    (void)new;
    forget(ctx, old);
    retry(ctx);
}

/* The classes decide which extended resources NodeResourcesFit leaves to DynamicResources. */
static void class_changed(void *ctx, struct object *old, struct object *new)
{
    struct sched_host *host = ((struct inventory *)ctx)->host;
    for (size_t i = 0; i < host->state->known_count; i++)
        sched_state_touch(host->state, host->state->known[i]);
    other_changed(ctx, old, new);
    host->retry(host, &sched_resources_fit, false);
}

bool inventory_synced(const struct inventory *v)
{
    return v->rules && cache_synced(v->claims) && cache_synced(v->slices) &&
           cache_synced(v->classes) && cache_synced(v->rules);
}

int64_t inventory_now_us(const struct inventory *v)
{
    return loop_realtime_ns(v->host->client->loop) / 1000;
}

static int open_caches(struct inventory *v)
{
    static const struct cache_handlers handlers[] = {{claim_changed, retry},
                                                     {slice_changed, retry},
                                                     {class_changed, retry},
                                                     {other_changed, retry}};
    static const char *const paths[] = {DEVICES_API "resourceclaims", DEVICES_API "resourceslices",
                                        DEVICES_API "deviceclasses",
                                        DEVICES_API "devicetaintrules"};
    struct cache **caches[] = {&v->claims, &v->slices, &v->classes, &v->rules};
    int rc = cache_set_get(v->host->caches, "/api/v1/pods", &v->pods);
    if (rc == 0)
        rc = cache_index_add(v->pods, "resource-claim", devices_index_needs);
    for (size_t i = 0; rc == 0 && i < sizeof paths / sizeof paths[0]; i++) {
        rc = cache_set_get(v->host->caches, paths[i], caches[i]);
        if (rc == 0)
            rc = cache_listen(*caches[i], &handlers[i], v, &v->listeners[i]);
    }
    if (rc == 0)
        rc = cache_index_add(v->claims, "device", index_device);
    if (rc == 0)
        rc = cache_index_add(v->claims, "whole-device", index_whole_device);
    if (rc == 0)
        rc = cache_index_add(v->classes, "resource", index_resource);
    if (rc == 0)
        rc = cache_index_add(v->slices, "node", index_node);
    return rc < 0 ? rc : cache_index_add(v->slices, "pool", devices_index_pool);
}

int inventory_start(struct sched_host *host, const struct json *args, void **ret_self,
                    struct err *err)
{
    struct inventory *v = host->devices ? host->devices : mem_zalloc(sizeof *v);
    int rc = 0;
    (void)args;
    if (!v)
        return err_set(err, E_NOMEM, "out of memory");
    if (v->refs++ == 0) {
        host->devices = v;
        v->host = host;
        list_init(&v->revocations);
        rc = host->caches ? open_caches(v) : 0;
    }
    if (rc < 0) {
        inventory_stop(v);
        return err_set(err, -rc, "caches: %s", err_text(rc));
    }
    *ret_self = v;
    return 0;
}

void inventory_stop(void *self)
{
    struct inventory *v = self;
    if (--v->refs)
        return;
    for (size_t i = 0; i < sizeof v->listeners / sizeof v->listeners[0]; i++)
        cache_unlisten(v->listeners[i]);
    reservation_revocations_cancel(v);
    counters_forget(v, NULL);
    map_done(&v->decoded, decoded_free);
    map_done(&v->promised, NULL);
    v->host->devices = NULL;
    mem_free(v);
}
