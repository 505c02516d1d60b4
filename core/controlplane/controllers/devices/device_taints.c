/*
 * Device taint eviction controller: evicts the pods of a ResourceClaim when one of its devices has
 * a NoExecute taint, from its ResourceSlice or a DeviceTaintRule, for longer than the claim
 * tolerates. A rule's status reports the pods left. Keys with a namespace are claims, the others
 * rules. Source: KEP-5055.
 */
#include "controlplane/controllers/ctl_int.h"
#include "kube/dra/devices.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/taint.h"

#define NEVER INT64_MAX

enum { GATHER_MS = 1000, LONGEST_WAIT_S = 3600 };

struct device_taints {
    struct ctl_unit unit;
    struct map tallies; /* name of a rule -> struct tally */
    struct cache *pods, *claims, *slices, *rules;
};

/* When the taint ends the use of an allocated device, in Unix seconds. */
static int64_t due_s(const struct json *taint, const struct json *result)
{
    int64_t shortest_s = NEVER;
    bool tolerated = false;
    if (!str_is(json_path_str(taint, "effect"), "NoExecute"))
        return NEVER;
    for (const struct json *t = json_first(json_get(result, "tolerations")); t; t = t->next) {
        int64_t seconds = json_path_i64(t, "tolerationSeconds", NEVER);
        if (!taint_tolerates(t, taint))
            continue;
        if (seconds == NEVER)
            return NEVER;
        tolerated = true;
        if (seconds < shortest_s)
            shortest_s = seconds;
    }
    if (!tolerated || shortest_s <= 0)
        return 0;
    return shortest_s > INT32_MAX ? NEVER : ctl_time(json_get(taint, "timeAdded")) + shortest_s;
}

/* The pod of an entry of reservedFor, unless it is on its way out. */
static const struct object *user_of(const struct device_taints *u, const struct object *claim,
                                    const struct json *entry)
{
    const struct object *o = cache_get(u->pods, claim->namespace, json_path_cstr(entry, "name"));
    return o && !o->deleting && cstr_eq(o->uid, json_path_cstr(entry, "uid")) ? o : NULL;
}

/* ---- claims ---- */

struct eviction {
    const struct json *result;
    int64_t generation, due_s;
};

static void evaluate(struct eviction *v, const struct json *taint)
{
    int64_t at_s = due_s(taint, v->result);
    if (at_s < v->due_s)
        v->due_s = at_s;
}

static bool evaluate_slice(void *ctx, struct object *o)
{
    struct eviction *v = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(object_json(o, &a), "spec"),
                      *d = json_first(json_get(spec, "devices"));
    int64_t generation = json_path_i64(spec, "pool.generation", 0);
    if (generation > v->generation)
        *v = (struct eviction){v->result, generation, NEVER};
    while (d && !str_eq(json_path_str(d, "name"), json_path_str(v->result, "device")))
        d = d->next;
    for (const struct json *t = json_first(json_get(d, "taints")); t && generation == v->generation;
         t = t->next)
        evaluate(v, t);
    return true;
}

static bool evaluate_rule(void *ctx, struct object *o)
{
    struct eviction *v = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *rule = object_json(o, &a);
    if (device_rule_selects(rule, device_of_result(v->result)))
        evaluate(v, json_path(rule, "spec.taint"));
    return true;
}

static void evict(struct device_taints *u, struct plan *p, const struct object *o)
{
    struct json *pod = o ? object_json(o, plan_arena(p)) : NULL;
    char *path = pod ? ctl_object_path(plan_arena(p), NULL, "v1", "pods", pod, NULL) : NULL;
    if (!path || ctl_pod_finished(pod))
        return;
    ctl_pod_disrupt(p, u->pods, o, pod, "DeletionByDeviceTaintManager",
                    "Device Taint manager: deleting due to NoExecute taint", false);
    plan_barrier(p);
    plan_delete(p, path, o, NULL, u->pods);
    plan_event_done(p, pod, "DeviceTaintManagerEviction", "device-taint-eviction",
                    "Marking for deletion");
}

static void settle_claim(struct device_taints *u, struct plan *p, const struct object *o)
{
    const struct json *claim = object_json(o, plan_arena(p));
    int64_t first_s = NEVER;
    char pool[DEVICES_KEY];
    for (const struct json *r = devices_first_result(claim); r; r = r->next) {
        struct eviction v = {r, 0, NEVER};
        cache_index_each(u->slices, "pool", device_pool_key(device_of_result(r), pool),
                         evaluate_slice, &v);
        cache_each(u->rules, evaluate_rule, &v);
        if (v.due_s < first_s)
            first_s = v.due_s;
    }
    int64_t left_s = first_s - plan_now_s(p);
    if (first_s != NEVER && left_s > 0)
        plan_requeue(p, 1000 * (left_s < LONGEST_WAIT_S ? left_s : LONGEST_WAIT_S));
    for (const struct json *r = json_first(json_path(claim, "status.reservedFor"));
         r && left_s <= 0; r = r->next)
        evict(u, p, user_of(u, o, r));
}

/* ---- rules ---- */

/* The pods that a rule would evict, kept while its spec stays. */
struct rule_counts {
    struct arena arena; /* when it has failed the count is wrong */
    const struct json *rule;
    struct json *taint;
    struct map pods; /* uid -> by how many claims, as the pointer */
};

static void rule_counts_free(void *rule_counts)
{
    struct rule_counts *t = rule_counts;
    if (!t)
        return;
    map_done(&t->pods, NULL);
    arena_done(&t->arena);
    mem_free(t);
}

static void count_users(struct rule_counts *t, const struct object *o, int by)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *claim = object_read(o, &a), *hit = devices_first_result(claim);
    while (hit &&
           !(device_rule_selects(t->rule, device_of_result(hit)) && due_s(t->taint, hit) != NEVER))
        hit = hit->next;
    for (const struct json *r = json_first(json_path(claim, "status.reservedFor")); r && hit;
         r = r->next) {
        intptr_t claims = (intptr_t)map_remove(&t->pods, json_path_str(r, "uid")) + by;
        a.failed |= claims && map_set(&t->pods, json_path_str(r, "uid"), (void *)claims, NULL) < 0;
    }
    t->arena.failed |= a.failed;
}

static bool add_users(void *rule_counts, struct object *claim)
{
    count_users(rule_counts, claim, 1);
    return true;
}

static const struct rule_counts *rule_counts_of(struct device_taints *u, const struct object *rule)
{
    struct rule_counts *t = map_get(&u->tallies, str_of(rule->name));
    if (t && !t->arena.failed)
        return t;
    rule_counts_free(map_remove(&u->tallies, str_of(rule->name)));
    t = mem_zalloc(sizeof *t);
    if (!t || map_set(&u->tallies, str_of(rule->name), t, NULL) < 0) {
        mem_free(t);
        return NULL;
    }
    arena_init(&t->arena, LIMIT_RECONCILE_ARENA);
    t->rule = object_json(rule, &t->arena);
    t->taint = json_clone(&t->arena, json_path(t->rule, "spec.taint"));
    json_set_cstr(&t->arena, t->taint, "effect", "NoExecute");
    cache_each(u->claims, add_users, t);
    return t->arena.failed ? NULL : t;
}

static void settle_rule(struct device_taints *u, struct plan *p, const struct object *o)
{
    struct arena *a = plan_arena(p);
    struct json *rule = object_json(o, a);
    const struct rule_counts *t = rule_counts_of(u, o);
    bool evicts = str_is(json_path_str(rule, "spec.taint.effect"), "NoExecute");
    size_t pods = t ? t->pods.count : 0;
    a->failed |= !t;
    char *message = arena_printf(a, "%zu pod(s) %s.", pods,
                                 evicts ? "remain to be evicted"
                                        : "would be evicted with the effect NoExecute");
    char *path = client_path(a, DEVICES_GROUP, "v1", NULL, "devicetaintrules", o->name, "status");
    const char *reason = !evicts ? "NoEffect" : pods ? "PodsPendingEviction" : "Completed";
    const struct condition_update update = {.type = "EvictionInProgress",
                                            .status = condition_status(evicts && pods),
                                            .reason = reason,
                                            .message = message,
                                            .now = plan_now_text(p)};
    if (!a->failed && condition_set(a, json_object_at(a, rule, "status"), &update))
        plan_update(p, path, rule, u->rules);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct device_taints *u = ctx;
    const char *ns, *name;
    const struct object *o = controller_key(a, key, &ns, &name) == 0
                                 ? cache_get(ns[0] ? u->claims : u->rules, ns, name)
                                 : NULL;
    if (o)
        (ns[0] ? settle_claim : settle_rule)(u, p, o);
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* ---- what wakes it ---- */

static bool enqueue(void *unit, struct object *o)
{
    ctl_enqueue_self(unit, NULL, o);
    return true;
}

static bool enqueue_rule(void *unit, struct object *o)
{
    char key[DEVICES_KEY];
    STR_MUST_FORMAT(key, sizeof key, "/%s", o->name);
    controller_enqueue_after(((struct ctl_unit *)unit)->controller, key, GATHER_MS);
    return true;
}

static void enqueue_pool(void *unit, const char *pool)
{
    cache_index_each(((struct device_taints *)unit)->claims, "pool", pool, enqueue, unit);
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct device_taints *u = unit;
    struct map_iter it;
    void *rule_counts;
    for (map_iter_init(&u->tallies, &it); map_iter_next(&u->tallies, &it, NULL, &rule_counts);) {
        count_users(rule_counts, old, -1);
        count_users(rule_counts, new, 1);
    }
    ctl_enqueue_self(unit, old, new);
    cache_each(u->rules, enqueue_rule, unit);
}

static void slice_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    devices_index_pool(object_read(new ? new : old, &a), enqueue_pool, unit);
}

static void rule_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct device_taints *u = unit;
    enqueue_rule(unit, new ? new : old);
    if (old && new &&
        json_equal(json_get(object_read(old, &a), "spec"), json_get(object_read(new, &a), "spec")))
        return;
    rule_counts_free(map_remove(&u->tallies, str_of((new ? new : old)->name)));
    if (new)
        cache_each(u->claims, enqueue, unit);
}

static void done(struct ctl_unit *unit)
{
    map_done(&((struct device_taints *)unit)->tallies, rule_counts_free);
}

static void index_pools(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    char key[DEVICES_KEY];
    for (const struct json *r = devices_first_result(claim); r; r = r->next)
        emit(arg, device_pool_key(device_of_result(r), key));
}

int device_taints_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc =
        ctl_unit_new(c, sizeof(struct device_taints), "device-taint-eviction", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct device_taints *u = (struct device_taints *)unit;
    unit->done = done;
    rc = ctl_unit_cache(unit, "/api/v1/pods", &u->pods);
    if (rc == 0)
        rc = ctl_unit_listen(unit, DEVICES_API "resourceclaims", claim_changed, &u->claims);
    if (rc == 0)
        rc = ctl_unit_listen(unit, DEVICES_API "resourceslices", slice_changed, &u->slices);
    if (rc == 0)
        rc = ctl_unit_listen(unit, DEVICES_API "devicetaintrules", rule_changed, &u->rules);
    if (rc == 0)
        rc = cache_index_add(u->claims, "pool", index_pools);
    return rc < 0 ? rc : cache_index_add(u->slices, "pool", devices_index_pool);
}
