/*
 * Deployment: moves from one ReplicaSet to the next within maxSurge and maxUnavailable.
 * Source: kubernetes.io, "Deployments" (strategies, proportional scaling, rollover, revisions).
 */
#include "controlplane/controllers/workloads/deployment.h"

#include <stdlib.h>

#include "lib/base/limits.h"

static bool recreate(const struct rollout *r)
{
    return cstr_eq(json_path_cstr(r->tree, "spec.strategy.type"), "Recreate");
}

/* Recreate has neither surge nor a number that may be away. */
static void read_strategy(struct rollout *r)
{
    const struct json *rolling = json_path(r->tree, "spec.strategy.rollingUpdate");
    r->replicas = json_path_i64(r->tree, "spec.replicas", 1);
    r->min_ready_s = json_path_i64(r->tree, "spec.minReadySeconds", 0);
    if (recreate(r))
        return;
    r->max_surge = ctl_int_or_percent(json_get(rolling, "maxSurge"), r->replicas, true, 0);
    r->max_unavailable =
        ctl_int_or_percent(json_get(rolling, "maxUnavailable"), r->replicas, false, 0);
    if (r->max_surge == 0 && r->max_unavailable == 0)
        r->max_unavailable = 1; /* both rounded to nothing: it must move all the same */
    if (r->max_unavailable > r->replicas)
        r->max_unavailable = r->replicas;
    if (r->max_surge > INT32_MAX - r->replicas) /* replica counts are int32 fields */
        r->max_surge = INT32_MAX - r->replicas;
}

/* ---- scaling outside a rollout ---- */

/* The largest first; of equal ones that which is to keep its pods: the newer. */
static int by_size(const void *pa, const void *pb)
{
    struct ctl_item *const *a = pa, *const *b = pb;
    int64_t x = set_i64(*a, "spec.replicas"), y = set_i64(*b, "spec.replicas");
    if (x != y)
        return x > y ? -1 : 1;
    return *a > *b ? -1 : 1; /* sets are sorted by age */
}

static int by_size_older(const void *pa, const void *pb)
{
    struct ctl_item *const *a = pa, *const *b = pb;
    return set_i64(*a, "spec.replicas") != set_i64(*b, "spec.replicas") ? by_size(pa, pb) : *a < *b ? -1 : 1;
}

/* The set's part of a change: its size grows as the whole does, within what is left to hand out. */
static int64_t share_of(const struct rollout *r, const struct ctl_item *set, int64_t left)
{
    int64_t have = set_i64(set, "spec.replicas"), was = 0, share;
    const struct json *notes = json_path(set->tree, "metadata.annotations");
    if (str_to_i64(json_str(json_get(notes, DEPLOYMENT_MAX)), &was) < 0 || was <= 0 || was > INT32_MAX)
        was = json_path_i64(r->tree, "status.replicas", 0);
    if (r->replicas == 0)
        share = -have;
    else
        share = was > 0 ? (2 * have * (r->replicas + r->max_surge) + was) / (2 * was) - have : 0;
    return left > 0 ? (share < left ? share : left) : (share > left ? share : left);
}

/* Spreads a changed spec.replicas over the sets in proportion to their size; the largest gets the rest. */
static void scale_proportionally(struct rollout *r)
{
    struct ctl_item **sets = arena_alloc(r->arena, (r->sets.count + 1) * sizeof *sets);
    int64_t *sizes = arena_alloc(r->arena, (r->sets.count + 1) * sizeof *sizes);
    int64_t left = (r->replicas > 0 ? r->replicas + r->max_surge : 0) - rollout_sum(r, "spec.replicas");
    size_t count = 0;

    for (size_t i = 0; i < r->sets.count && sets && sizes; i++)
        if (set_i64(&r->sets.at[i], "spec.replicas") > 0)
            sets[count++] = &r->sets.at[i];
    if (!count)
        return;
    qsort(sets, count, sizeof sets[0], left > 0 ? by_size : by_size_older);
    for (size_t i = 0; i < count; i++) {
        int64_t share = left ? share_of(r, sets[i], left) : 0;
        sizes[i] = set_i64(sets[i], "spec.replicas") + share;
        left -= share;
    }
    sizes[0] += left;
    for (size_t i = 0; i < count; i++)
        rollout_scale(r, sets[i], sizes[i] > 0 ? sizes[i] : 0);
}

/* What spec.replicas was when the set was last sized; -1: nobody noted it. */
static int64_t noted_size(const struct ctl_item *set)
{
    const struct json *notes = json_path(set->tree, "metadata.annotations");
    int64_t desired;
    return str_to_i64(json_str(json_get(notes, DEPLOYMENT_DESIRED)), &desired) == 0 ? desired : -1;
}

static bool resized(const struct rollout *r)
{
    for (size_t i = 0; i < r->sets.count; i++) {
        int64_t desired = noted_size(&r->sets.at[i]);
        if (set_i64(&r->sets.at[i], "spec.replicas") > 0 && desired >= 0 && desired != r->replicas)
            return true;
    }
    return false;
}

/* The current set has all its pods: what others have is left over. */
static bool saturated(const struct rollout *r)
{
    return r->current && noted_size(r->current) == r->replicas && set_i64(r->current, "spec.replicas") == r->replicas &&
           set_i64(r->current, "status.availableReplicas") == r->replicas;
}

static void scale(struct rollout *r)
{
    struct ctl_item *only = NULL;
    size_t active = 0;
    for (size_t i = 0; i < r->sets.count; i++)
        if (set_i64(&r->sets.at[i], "spec.replicas") > 0) {
            only = &r->sets.at[i];
            active++;
        }
    if (active == 0)
        only = r->current ? r->current : r->sets.count ? &r->sets.at[r->sets.count - 1] : NULL;
    if (active <= 1) {
        if (only && (set_i64(only, "spec.replicas") != r->replicas || noted_size(only) != r->replicas))
            rollout_scale(r, only, r->replicas);
        return;
    }
    for (size_t i = 0; i < r->sets.count && saturated(r); i++)
        if (&r->sets.at[i] != r->current && set_i64(&r->sets.at[i], "spec.replicas") > 0)
            rollout_scale(r, &r->sets.at[i], 0);
    if (!recreate(r) && !saturated(r))
        scale_proportionally(r);
}

/* ---- rolling update ---- */

static bool grow_current(struct rollout *r)
{
    int64_t have = set_i64(r->current, "spec.replicas");
    int64_t room = r->replicas + r->max_surge - rollout_sum(r, "spec.replicas");
    int64_t want = have;

    if (have > r->replicas)
        want = r->replicas;
    else if (have < r->replicas && room > 0)
        want = have + (room < r->replicas - have ? room : r->replicas - have);
    if (want == have)
        return false;
    rollout_scale(r, r->current, want);
    return true;
}

/* Takes from old sets what is not available anyway, then what availability allows. */
static void shrink_old(struct rollout *r)
{
    int64_t least = r->replicas - r->max_unavailable;
    int64_t current_gone =
        set_i64(r->current, "spec.replicas") - set_i64(r->current, "status.availableReplicas");
    int64_t can_go = rollout_sum(r, "spec.replicas") - least - (current_gone > 0 ? current_gone : 0);
    int64_t *sizes = arena_alloc(r->arena, (r->sets.count + 1) * sizeof *sizes);

    if (can_go <= 0 || !sizes)
        return;
    int64_t available = rollout_sum(r, "status.availableReplicas");
    for (size_t i = 0; i < r->sets.count; i++) { /* unhealthy ones first */
        struct ctl_item *set = &r->sets.at[i];
        sizes[i] = set_i64(set, "spec.replicas");
        if (set == r->current)
            continue;
        int64_t sick = sizes[i] - set_i64(set, "status.availableReplicas");
        int64_t go = sick < can_go ? sick : can_go;
        if (go > 0) {
            sizes[i] -= go;
            can_go -= go;
        }
    }
    int64_t spare = available - least;
    for (size_t i = 0; i < r->sets.count; i++) {
        struct ctl_item *set = &r->sets.at[i];
        if (set == r->current)
            continue;
        int64_t go = sizes[i] < spare ? sizes[i] : spare;
        if (go > can_go)
            go = can_go;
        if (go > 0) {
            sizes[i] -= go;
            spare -= go;
            can_go -= go;
        }
        if (sizes[i] != set_i64(set, "spec.replicas"))
            rollout_scale(r, set, sizes[i]);
    }
}

static bool any_old_pods(const struct rollout *r)
{
    for (size_t i = 0; i < r->sets.count; i++)
        if (&r->sets.at[i] != r->current && set_i64(&r->sets.at[i], "status.replicas") > 0)
            return true;
    return false;
}

static bool look_for_pod(void *found, struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    *(bool *)found = !ctl_pod_finished(object_json(o, &a));
    return !*(bool *)found;
}

/* Recreate: everything old is gone, also what is still terminating, before anything new comes. */
static void roll_recreate(struct rollout *r)
{
    bool shrunk = false, running = false;
    for (size_t i = 0; i < r->sets.count; i++)
        if (&r->sets.at[i] != r->current && set_i64(&r->sets.at[i], "spec.replicas") > 0) {
            rollout_scale(r, &r->sets.at[i], 0);
            shrunk = true;
        }
    for (size_t i = 0; i < r->sets.count && !running; i++)
        if (&r->sets.at[i] != r->current)
            cache_index_each(r->ctl->pods, "controller", r->sets.at[i].object->uid, look_for_pod, &running);
    if (shrunk || running || any_old_pods(r))
        return;
    if (!r->current)
        rollout_ensure_current(r);
    else if (set_i64(r->current, "spec.replicas") != r->replicas)
        rollout_scale(r, r->current, r->replicas);
}

static void roll(struct rollout *r)
{
    if (recreate(r))
        roll_recreate(r);
    else if (!r->current)
        rollout_ensure_current(r);
    else if (!grow_current(r))
        shrink_old(r);
}

/* Each step waits until the one before it shows in the caches. */
static void advance(struct rollout *r)
{
    bool paused = json_path_bool(r->tree, "spec.paused", false);
    if (r->current)
        rollout_ensure_current(r);
    if (!r->waiting && (paused || resized(r)))
        scale(r);
    if (!r->waiting && !paused && !rollout_roll_back(r))
        roll(r);
    if (!r->waiting && (paused || rollout_complete(r)))
        rollout_cleanup(r);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct rollout r = {.ctl = ctx, .arena = a, .plan = p};
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);

    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    r.object = cache_get(r.ctl->deployments, ns, name);
    r.tree = object_json(r.object, a);
    if (!r.tree)
        return r.object ? -E_NOMEM : 0;
    plan_report_failures(p, r.tree, DEPLOYMENT_COMPONENT);
    rc = rollout_claim_sets(&r);
    if (rc < 0)
        return rc;
    read_strategy(&r);
    if (!r.object->deleting)
        advance(&r);
    rollout_status(&r);
    return 0;
}

/* ---- wiring ---- */

static bool enqueue_one(void *ctx, struct object *o)
{
    struct deployment *d = ctx;
    controller_enqueue_object(d->unit.controller, o);
    return true;
}

static void set_changed(void *unit, struct object *old, struct object *new)
{
    struct deployment *d = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (old && old->controller_uid[0])
        cache_index_each(d->deployments, "uid", old->controller_uid, enqueue_one, d);
    if (new && new->controller_uid[0])
        cache_index_each(d->deployments, "uid", new->controller_uid, enqueue_one, d);
    else if (new)
        labels_candidate_selectors(d->deployments, object_read(new, &a), enqueue_one, d);
}

static bool enqueue_owner_of(void *ctx, struct object *set)
{
    struct deployment *d = ctx;
    cache_index_each(d->deployments, "uid", set->controller_uid, enqueue_one, d);
    return true;
}

/* Only the end of a pod matters here (Recreate waits for it); the rest shows in ReplicaSets. */
static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct deployment *d = unit;
    if (!new && old->controller_uid[0])
        cache_index_each(d->sets, "uid", old->controller_uid, enqueue_owner_of, d);
}

static void deployment_changed(void *unit, struct object *old, struct object *new)
{
    if (new)
        ctl_enqueue_self(unit, old, new);
}

int deployment_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct deployment), "deployment", reconcile, &u);
    if (rc < 0)
        return rc;
    struct deployment *d = (struct deployment *)u;
    rc = ctl_unit_listen(u, "/apis/apps/v1/deployments", deployment_changed, &d->deployments);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/apps/v1/replicasets", set_changed, &d->sets);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/pods", pod_changed, &d->pods);
    if (rc == 0)
        rc = cache_index_add(d->deployments, "uid", ctl_index_uid);
    if (rc == 0)
        rc = cache_index_add(d->deployments, "selects", labels_index_selects);
    if (rc == 0)
        rc = cache_index_add(d->sets, "controller", cache_index_controller);
    if (rc == 0)
        rc = cache_index_add(d->sets, "uid", ctl_index_uid);
    if (rc == 0)
        rc = cache_index_add(d->sets, "orphan", labels_index_orphan);
    return rc < 0 ? rc : cache_index_add(d->pods, "controller", cache_index_controller);
}
