/*
 * Releases ResourceClaims, one write at a time: removes the reservations of terminated pods,
 * deallocates after the last one, deletes a claim that was generated for such a pod, and removes
 * the finalizer of a deleted or deallocated claim.
 */
#include "controlplane/controllers/ctl_int.h"
#include "kube/dra/devices.h"
#include "lib/base/limits.h"

enum { DOUBT_S = 3 };

struct claim_release {
    struct ctl_unit unit;
    struct cache *pods, *claims;
    struct map doubts; /* a claim's uid -> int64_t: since when this version names an unknown pod */
    /* Uids of claims whose last change deallocated them. On any other claim without an allocation,
     * the finalizer is the scheduler's first step. */
    struct map deallocated;
};

/* Another scheduler may reserve for a pod that our cache has yet to hear of. A cache without news
 * does not advance, so after a while it is believed anyway. */
static bool pods_are_current(struct claim_release *u, struct plan *p, const struct object *claim)
{
    int64_t *since_s = map_get(&u->doubts, str_of(claim->uid));
    if (cache_revision(u->pods) >= claim->resource_version ||
        (since_s && plan_now_s(p) - *since_s >= DOUBT_S))
        return true;
    if (!since_s && (since_s = mem_zalloc(sizeof *since_s))) {
        *since_s = plan_now_s(p);
        if (map_set(&u->doubts, str_of(claim->uid), since_s, NULL) < 0)
            mem_free(since_s);
    }
    plan_requeue(p, 1000);
    return false;
}

/* reference: a name and a uid. */
static bool pod_is_over(struct claim_release *u, struct plan *p, const struct object *claim,
                        const struct json *reference)
{
    const struct object *o =
        cache_get(u->pods, claim->namespace, json_path_cstr(reference, "name"));
    if (!o || !cstr_eq(o->uid, json_path_cstr(reference, "uid")))
        return pods_are_current(u, p, claim);
    const struct json *pod = object_json(o, plan_arena(p));
    return ctl_pod_finished(pod) || (o->deleting && !json_path_str(pod, "spec.nodeName").n);
}

static bool owner_is_over(struct claim_release *u, struct plan *p, const struct object *o,
                          const struct json *claim)
{
    for (const struct json *r = json_first(json_path(claim, "metadata.ownerReferences")); r;
         r = r->next)
        if (json_path_bool(r, "controller", false) &&
            str_is(json_path_str(r, "apiVersion"), "v1") && str_is(json_path_str(r, "kind"), "Pod"))
            return pod_is_over(u, p, o, r);
    return false;
}

static void release(struct claim_release *u, struct plan *p, const struct object *o)
{
    struct arena *a = plan_arena(p);
    struct json *claim = object_json(o, a), *status = json_get(claim, "status"),
                *kept = json_new(a, JSON_ARRAY);
    const struct json *reserved = json_get(status, "reservedFor");
    for (const struct json *r = json_first(reserved); r; r = r->next)
        if (json_path_str(r, "apiGroup").n || !str_is(json_path_str(r, "resource"), "pods") ||
            !pod_is_over(u, p, o, r))
            json_append(a, kept, json_clone(a, r));
    int finalizer = devices_finalizer_at(claim);
    bool unused = !json_count(kept),
         deallocate = unused && finalizer >= 0 && devices_allocated(claim);
    bool of_status = deallocate || json_count(kept) < json_count(reserved);
    char *path = ctl_object_path(a, DEVICES_GROUP, "v1", "resourceclaims", claim,
                                 of_status ? "status" : NULL);
    if (a->failed)
        return;
    if (of_status) {
        json_set(a, status, "reservedFor", kept);
        if (deallocate)
            json_set(a, claim, "status", json_new(a, JSON_OBJECT));
        plan_update(p, path, claim, u->claims);
    } else if (unused && finalizer >= 0 &&
               (o->deleting || map_has(&u->deallocated, str_of(o->uid)))) {
        json_remove_at(json_path(claim, "metadata.finalizers"), (uint32_t)finalizer);
        plan_update(p, path, claim, u->claims);
    } else if (unused && !o->deleting && owner_is_over(u, p, o, claim)) {
        plan_delete(p, path, o, NULL, u->claims);
    }
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct claim_release *u = ctx;
    const char *ns, *name;
    const struct object *o =
        controller_key(a, key, &ns, &name) == 0 ? cache_get(u->claims, ns, name) : NULL;
    if (o)
        release(u, p, o);
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static void index_pod(const struct json *claim, void (*emit)(void *, const char *), void *arg)
{
    const struct json *r = json_first(json_path(claim, "status.reservedFor"));
    if (!r)
        cache_index_controller(claim, emit, arg);
    for (; r; r = r->next)
        emit(arg, json_path_cstr(r, "uid"));
}

static bool enqueue(void *unit, struct object *o)
{
    ctl_enqueue_self(unit, NULL, o);
    return true;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct claim_release *u = unit;
    cache_index_each(u->claims, "pod", (old ? old : new)->uid, enqueue, u);
}

static void claim_changed(void *unit, struct object *old, struct object *new)
{
    struct claim_release *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (old) {
        mem_free(map_remove(&u->doubts, str_of(old->uid)));
        map_remove(&u->deallocated, str_of(old->uid));
    }
    if (old && new && !devices_allocated(object_read(new, &a)) &&
        devices_allocated(object_read(old, &a)) && !a.failed) /* else it stays until deletion */
        (void)!map_set(&u->deallocated, str_of(new->uid), u, NULL);
    ctl_enqueue_self(u, old, new);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct claim_release *)u)->doubts, mem_free);
    map_done(&((struct claim_release *)u)->deallocated, NULL);
}

int claim_release_start(struct ctl *c)
{
    struct ctl_unit *unit;
    int rc =
        ctl_unit_new(c, sizeof(struct claim_release), "resource-claim-release", reconcile, &unit);
    if (rc < 0)
        return rc;
    struct claim_release *u = (struct claim_release *)unit;
    unit->done = done;
    rc = ctl_unit_listen(unit, DEVICES_API "resourceclaims", claim_changed, &u->claims);
    if (rc == 0)
        rc = cache_index_add(u->claims, "pod", index_pod);
    return rc < 0 ? rc : ctl_unit_listen(unit, "/api/v1/pods", pod_changed, &u->pods);
}
