/*
 * ReplicaSet and ReplicationController: as many pods as spec.replicas says, made from spec.template.
 * Source: kubernetes.io, "ReplicaSet"; the order in which pods are given up is upstream's.
 */
#include <stdlib.h>

#include "ctl/workloads/roster.h"

enum { BURST = 500, READS = 1000, LONGEST_PAUSE_S = 60 };

static const struct workload_kind replica_set = {
    .group = "apps",
    .api_version = "apps/v1",
    .kind = "ReplicaSet",
    .plural = "replicasets",
    .collection = "/apis/apps/v1/replicasets",
    .component = "replicaset-controller",
};
static const struct workload_kind replication_controller = {
    .api_version = "v1",
    .kind = "ReplicationController",
    .plural = "replicationcontrollers",
    .collection = "/api/v1/replicationcontrollers",
    .component = "replication-controller",
    .plain_selector = true,
};

struct replicasets {
    struct workload workload;
    struct map rosters; /* uid of a set -> struct roster */
};

static void set_count(struct arena *a, struct json *status, const char *key, int64_t v)
{
    if (v || json_get(status, key))
        json_set_i64(a, status, key, v);
}

/* Why there are not as many pods as there should be: what the API said when one was made or
 * deleted, the first time. */
static void set_failure(struct arena *a, struct plan *p, struct json *status, int64_t diff,
                        const char *failure)
{
    struct json *conditions = json_get(status, "conditions"), *c = json_first(conditions);
    uint32_t at = 0;
    for (; c && !cstr_eq(json_path_cstr(c, "type"), "ReplicaFailure"); c = c->next)
        at++;
    if (failure && !c) {
        c = json_append(a, json_array_at(a, status, "conditions"), json_new(a, JSON_OBJECT));
        json_set_cstr(a, c, "type", "ReplicaFailure");
        json_set_cstr(a, c, "status", "True");
        json_set_cstr(a, c, "lastTransitionTime", plan_now_text(p));
        json_set_cstr(a, c, "reason", diff < 0 ? "FailedCreate" : "FailedDelete");
        json_set_cstr(a, c, "message", failure);
    }
    if (c && diff == 0)
        json_remove_at(conditions, at);
    if (conditions && !json_count(conditions))
        json_remove(status, "conditions");
}

static void write_status(const struct workload *w, struct plan *p, struct json *set, const int64_t *counts, int64_t diff)
{
    struct arena *a = plan_arena(p);
    const struct json *before = json_clone(a, json_get(set, "status"));
    struct json *status = json_object_at(a, set, "status");

    json_set_i64(a, status, "replicas", counts[ROSTER_ACTIVE]);
    set_count(a, status, "fullyLabeledReplicas", counts[ROSTER_LABELLED]);
    set_count(a, status, "readyReplicas", counts[ROSTER_READY]);
    set_count(a, status, "availableReplicas", counts[ROSTER_AVAILABLE]);
    if (!w->kind->plain_selector) /* a ReplicationController has no such field */
        json_set_i64(a, status, "terminatingReplicas", counts[ROSTER_TERMINATING]);
    json_set_i64(a, status, "observedGeneration", json_path_i64(set, "metadata.generation", 0));
    set_failure(a, p, status, diff, diff ? plan_failure(p, diff < 0 ? "POST" : "DELETE") : NULL);
    char *path = ctl_object_path(a, w->kind->group, "v1", w->kind->plural, set, "status");
    if (path && !json_equal(before, status))
        plan_update(p, path, set, w->owners);
}

/* ---- which pods share a node with others of the same Deployment ---- */

struct nodes {
    const struct replicasets *ctl;
    uint64_t *at; /* a hash for each pod on a node; NULL: they are only counted */
    size_t count;
};

static bool add_nodes(void *ctx, struct object *set)
{
    struct nodes *n = ctx;
    const struct roster *r = map_get(&n->ctl->rosters, str_of(set->uid));
    struct map_iter it;
    void *pod;
    if (!r)
        return true;
    map_iter_init(&r->pods, &it);
    while (map_iter_next(&r->pods, &it, NULL, &pod)) {
        const struct roster_pod *m = pod;
        if (!(m->facts >> ROSTER_ACTIVE & 1) || !m->node)
            continue;
        if (n->at)
            n->at[n->count] = m->node;
        n->count++;
    }
    return true;
}

static int by_hash(const void *pa, const void *pb)
{
    uint64_t a = *(const uint64_t *)pa, b = *(const uint64_t *)pb;
    return (a > b) - (a < b);
}

static int gather_nodes(const struct replicasets *ctl, struct arena *a, struct object *set, struct nodes *ret_nodes)
{
    struct nodes n = {.ctl = ctl};
    for (int pass = 0; pass < 2; pass++) {
        n.count = 0;
        if (set->controller_uid[0])
            cache_index_each(ctl->workload.owners, "controller", set->controller_uid, add_nodes, &n);
        else
            add_nodes(&n, set);
        if (!n.at && !(n.at = arena_alloc(a, (n.count + 1) * sizeof *n.at)))
            return -E_NOMEM;
    }
    qsort(n.at, n.count, sizeof n.at[0], by_hash);
    *ret_nodes = n;
    return 0;
}

static size_t first_from(const struct nodes *n, uint64_t node)
{
    size_t low = 0, high = n->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (n->at[middle] < node)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static int64_t on_node(const struct nodes *n, uint64_t node)
{
    return (int64_t)(first_from(n, node + 1) - first_from(n, node));
}

/* ---- giving up pods ---- */

struct candidate {
    const struct roster_pod *pod;
    struct workload_standing standing;
    int64_t now_s;
};

static int expendable(const void *pa, const void *pb)
{
    const struct candidate *a = pa, *b = pb;
    return workload_order(&a->standing, &b->standing, a->now_s);
}

static int give_up(const struct replicasets *ctl, struct plan *p, const struct json *set, struct object *o,
                   const struct roster *r, int64_t excess)
{
    struct candidate *all = arena_alloc(plan_arena(p), (r->pods.count + 1) * sizeof *all);
    struct nodes nodes;
    struct map_iter it;
    void *pod;
    size_t count = 0;
    if (!all || gather_nodes(ctl, plan_arena(p), o, &nodes) < 0)
        return -E_NOMEM;
    map_iter_init(&r->pods, &it);
    while (map_iter_next(&r->pods, &it, NULL, &pod)) {
        const struct roster_pod *m = pod;
        if (!(m->facts >> ROSTER_ACTIVE & 1))
            continue;
        all[count] = (struct candidate){m, m->standing, plan_now_s(p)};
        all[count++].standing.beside = m->node ? -on_node(&nodes, m->node) : 0;
    }
    qsort(all, count, sizeof all[0], expendable);
    for (size_t i = 0; i < count && (int64_t)i < excess && i < BURST; i++) {
        const struct ctl_item item = {.object = cache_get(ctl->workload.pods, r->namespace, all[i].pod->name)};
        if (item.object)
            workload_delete(&ctl->workload, p, set, &item);
    }
    return 0;
}

/* ---- one pass ---- */

static bool touch(void *ctx, struct object *pod)
{
    roster_touch(ctx, pod->name);
    return true;
}

static struct roster *recall(struct replicasets *ctl, const struct object *set)
{
    struct roster *r = map_get(&ctl->rosters, str_of(set->uid));
    if (r)
        return r;
    r = roster_new(set);
    if (!r || map_set(&ctl->rosters, str_of(set->uid), r, NULL) < 0) {
        roster_free(r);
        return NULL;
    }
    cache_index_each(ctl->workload.pods, "controller", set->uid, touch, r);
    return r;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct replicasets *ctl = ctx;
    const struct workload *w = &ctl->workload;
    const char *ns, *name;
    int64_t due;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(w->owners, ns, name);
    struct json *set = object_json(o, a);
    if (!set)
        return o ? -E_NOMEM : 0;
    const struct ctl_claimant who = workload_claimant(w, p, set);
    struct roster *r = recall(ctl, o);
    rc = r ? ctl_adopt_orphans(p, &who) : -E_NOMEM;
    if (rc < 0)
        return rc;
    bool adopting = rc > 0;
    if (!roster_refresh(r, p, &who, READS, &due) || adopting) {
        plan_requeue(p, 1);
        return 0;
    }
    if (due)
        plan_requeue(p, (due - plan_now_s(p)) * 1000);
    int64_t diff = o->deleting ? 0 : r->counts[ROSTER_ACTIVE] - json_path_i64(set, "spec.replicas", 1);
    write_status(w, p, set, r->counts, diff);
    if (diff > 0)
        return give_up(ctl, p, set, o, r, diff);
    int64_t ended = r->counts[ROSTER_ENDED]; /* a second for each */
    if (diff && workload_pauses(p, r->ended_made_s, ended < LONGEST_PAUSE_S ? ended : LONGEST_PAUSE_S))
        return 0;
    for (int64_t i = 0; i < -diff && i < BURST; i++) {
        workload_pace(p, i);
        workload_create(w, p, set, workload_pod(w, p, set, json_path(set, "spec.template")));
    }
    return 0;
}

/* ---- changes ---- */

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct replicasets *ctl = unit;
    const struct object *both[] = {old, new};
    for (size_t i = 0; i < 2; i++) {
        struct roster *r = both[i] ? map_get(&ctl->rosters, str_of(both[i]->controller_uid)) : NULL;
        if (r)
            roster_touch(r, both[i]->name);
    }
    workload_pod_changed(unit, old, new);
}

static void set_changed(void *unit, struct object *old, struct object *new)
{
    struct replicasets *ctl = unit;
    if (old && !(new && cstr_eq(old->uid, new->uid)))
        roster_free(map_remove(&ctl->rosters, str_of(old->uid)));
}

static void free_roster(void *r)
{
    roster_free(r);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct replicasets *)u)->rosters, free_roster);
}

static int start(struct ctl *c, const char *name, const struct workload_kind *kind)
{
    struct workload *w;
    int rc = workload_new(c, sizeof(struct replicasets), name, kind, reconcile, pod_changed, &w);
    if (rc < 0)
        return rc;
    w->unit.done = done;
    rc = ctl_unit_listen(&w->unit, kind->collection, set_changed, NULL);
    return rc < 0 ? rc : cache_index_add(w->owners, "controller", cache_index_controller);
}

int replicaset_start(struct ctl *c)
{
    return start(c, "replicaset", &replica_set);
}

int replication_controller_start(struct ctl *c)
{
    return start(c, "replicationcontroller", &replication_controller);
}
