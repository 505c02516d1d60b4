/*
 * What must hold once faults and users have ended: every workload has exactly its pods, they run and
 * none is bound twice or left over; nothing outlives its owner; quotas and budgets are exact; EndpointSlices name
 * exactly the ready pods; Jobs are complete and count each pod once; claims and volumes are bound one to one; and what each plane's API has told who watches it is what is stored.
 */
#include "planes.h"

#include <stdio.h>
#include <string.h>

#include "codec/json.h"

static const struct {
    const char *path, *from, *to; /* where the API and the store have it */
} seen[SEEN_COUNT] = {
    [SEEN_DEPLOYMENTS] = {"/apis/apps/v1/deployments", "/apps/deployments/", "/apps/deployments0"},
    [SEEN_SETS] = {"/apis/apps/v1/replicasets", "/apps/replicasets/", "/apps/replicasets0"},
    [SEEN_PODS] = {"/api/v1/pods", "/core/pods/", "/core/pods0"},
    [SEEN_SERVICES] = {"/api/v1/services", "/core/services/", "/core/services0"},
    [SEEN_SLICES] = {"/apis/discovery.k8s.io/v1/endpointslices", "/discovery.k8s.io/endpointslices/",
                     "/discovery.k8s.io/endpointslices0"},
    [SEEN_QUOTAS] = {"/api/v1/resourcequotas", "/core/resourcequotas/", "/core/resourcequotas0"},
    [SEEN_CONFIGS] = {"/api/v1/configmaps", "/core/configmaps/", "/core/configmaps0"},
    [SEEN_CLAIMS] = {"/api/v1/persistentvolumeclaims", "/core/persistentvolumeclaims/", "/core/persistentvolumeclaims0"},
    [SEEN_JOBS] = {"/apis/batch/v1/jobs", "/batch/jobs/", "/batch/jobs0"},
    [SEEN_STATEFULS] = {"/apis/apps/v1/statefulsets", "/apps/statefulsets/", "/apps/statefulsets0"},
    [SEEN_DAEMONS] = {"/apis/apps/v1/daemonsets", "/apps/daemonsets/", "/apps/daemonsets0"},
    [SEEN_BUDGETS] = {"/apis/policy/v1/poddisruptionbudgets", "/policy/poddisruptionbudgets/", "/policy/poddisruptionbudgets0"},
    [SEEN_ENDPOINTS] = {"/api/v1/endpoints", "/core/endpoints/", "/core/endpoints0"},
    [SEEN_VOLUMES] = {"/api/v1/persistentvolumes", "/core/persistentvolumes/", "/core/persistentvolumes0"},
};

/* ---- who watches a plane ---- */

static void on_change(void *ctx, struct object *old, struct object *new)
{
    struct plane *p = ctx;
    p->world->events++;
    if (old && new && strcmp(old->uid, new->uid) == 0 && new->resource_version < old->resource_version)
        fail(p->world, "plane %d: %s went back from revision %lld to %lld", p->number, new->name,
             (long long)old->resource_version, (long long)new->resource_version);
}

static void observer_broken(void *ctx, bool called)
{
    struct plane *p = ctx;
    (void)called;
    for (int i = 0; i < SEEN_COUNT; i++) {
        cache_unlisten(p->observer.listeners[i]);
        cache_free(p->observer.caches[i]);
    }
}

void observer_begin(struct plane *p)
{
    static const char *const masters[] = {"system:masters", NULL};
    static const struct cache_handlers handlers = {.changed = on_change};
    struct observer *o = &p->observer;
    o->session = (struct session){.world = p->world, .broken = observer_broken, .ctx = p};
    if (!session_open(&o->session, p, "observer", masters))
        fail(p->world, "plane %d takes no client", p->number);
    for (int i = 0; i < SEEN_COUNT; i++)
        if (cache_new(&o->session.client, seen[i].path, NULL, NULL, &o->caches[i]) ||
            cache_listen(o->caches[i], &handlers, p, &o->listeners[i]))
            fail(p->world, "plane %d: nothing can be watched", p->number);
}

/* ---- copies against the store ---- */

struct comparison {
    struct store *store;
    const char *from;
    const char *differs;
};

static bool compare(void *ctx, struct object *o)
{
    struct comparison *c = ctx;
    char key[PATH];
    snprintf(key, sizeof key, "%s%s%s%s", c->from, o->namespace, o->namespace[0] ? "/" : "", o->name);
    struct store_value *v = store_get(c->store, str_of(key));
    if (!v || v->mod_revision != o->resource_version)
        c->differs = o->name;
    return !c->differs;
}

static const char *check_copies(struct plane *p, struct plane *leader)
{
    static char why[200];
    struct store_snapshot *snap;
    if (store_revision(p->store) != store_revision(leader->store))
        return "the planes are not at the same revision";
    if (store_snapshot_take(leader->store, &snap))
        return "out of memory";
    const char *result = NULL;
    for (int i = 0; i < SEEN_COUNT && !result; i++) {
        struct comparison c = {leader->store, seen[i].from, NULL};
        struct cache *cache = p->observer.caches[i];
        cache_each(cache, compare, &c);
        uint64_t stored = store_snapshot_count(snap, str_of(seen[i].from), str_of(seen[i].to));
        if (!cache_synced(cache) || c.differs || cache_count(cache) != stored) {
            snprintf(why, sizeof why, "plane %d tells %zu of %llu at %s, or another %s", p->number,
                     cache_count(cache), (unsigned long long)stored, seen[i].path, c.differs ? c.differs : "");
            result = why;
        }
    }
    store_snapshot_release(snap);
    return result;
}

/* ---- the objects themselves ---- */

enum { OBJECTS = 512 };

struct list_of {
    struct arena *a;
    struct json *at[OBJECTS];
    size_t count;
};

static bool add(void *ctx, struct object *o)
{
    struct list_of *l = ctx;
    if (l->count < OBJECTS)
        l->at[l->count++] = object_json(o, l->a);
    return true;
}

struct picture {
    struct arena a;
    struct list_of of[SEEN_COUNT];
    char why[300];
};

#define EACH(o, p, kind)                                                                           \
    for (size_t o##_i = 0; o##_i < (p)->of[kind].count; o##_i++)                                   \
        for (struct json *o = (p)->of[kind].at[o##_i]; o; o = NULL)

static const char *name_of(const struct json *o)
{
    return json_path_cstr(o, "metadata.name");
}

static bool is_owned(const struct json *o, const struct json *by)
{
    const char *uid = json_path_cstr(json_at(json_path(o, "metadata.ownerReferences"), 0), "uid");
    return by && cstr_eq(uid, json_path_cstr(by, "metadata.uid"));
}

bool pod_is_ready(const struct json *pod)
{
    for (struct json *c = json_first(json_path(pod, "status.conditions")); c; c = c->next)
        if (cstr_eq(json_path_cstr(c, "type"), "Ready"))
            return cstr_eq(json_path_cstr(c, "status"), "True");
    return false;
}

/* Those of a kind whose owner is gone. */
static const struct json *orphan(struct picture *p, int kind, int owners)
{
    EACH(o, p, kind) {
        bool owned = !json_count(json_path(o, "metadata.ownerReferences"));
        for (size_t i = 0; i < p->of[owners].count && !owned; i++)
            owned = is_owned(o, p->of[owners].at[i]);
        for (int others = SEEN_JOBS; others <= SEEN_DAEMONS && kind == SEEN_PODS; others++)
            EACH(owner, p, others)
                owned |= is_owned(o, owner);
        if (!owned)
            return o;
    }
    return NULL;
}

static void check_owners(struct picture *p)
{
    static const int pairs[][2] = {
        {SEEN_SETS, SEEN_DEPLOYMENTS}, {SEEN_PODS, SEEN_SETS}, {SEEN_SLICES, SEEN_SERVICES}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        const struct json *o = orphan(p, pairs[i][0], pairs[i][1]);
        if (o)
            snprintf(p->why, sizeof p->why, "%s outlives its owner", name_of(o));
    }
}

static bool is_good(const struct json *pod, const struct json *workload)
{
    return pod_is_ready(pod) && json_path_cstr(pod, "spec.nodeName")[0] && !json_path(pod, "metadata.deletionTimestamp") &&
           cstr_eq(json_path_cstr(pod, "metadata.annotations.version"),
                   json_path_cstr(workload, "spec.template.metadata.annotations.version"));
}

/* A StatefulSet or DaemonSet has one pod for each digit that `place` (its name, or its node's) ends in. */
static void check_set(struct picture *p, const struct json *set, int64_t wanted, const char *place, const char *said)
{
    int64_t pods = 0, places = 0;
    EACH(pod, p, SEEN_PODS) {
        struct str at = json_path_str(pod, place);
        pods += cstr_eq(json_path_cstr(pod, "metadata.labels.app"), name_of(set));
        if (is_owned(pod, set) && is_good(pod, set))
            places |= 1 << (at.p[at.n - 1] - '0');
    }
    if (pods != wanted || places != (1 << wanted) - 1 || json_path_i64(set, said, 0) != wanted ||
        !cstr_eq(json_path_cstr(set, "status.currentRevision"), json_path_cstr(set, "status.updateRevision")))
        snprintf(p->why, sizeof p->why, "%s wants %lld pods, has %lld, good ones at %#llx, and says %lld", name_of(set),
                 (long long)wanted, (long long)pods, (long long)places, (long long)json_path_i64(set, said, 0));
}

static void check_deployment(struct picture *p, const struct json *d)
{
    int64_t wanted = json_path_i64(d, "spec.replicas", -1), pods = 0, good = 0;
    EACH(set, p, SEEN_SETS)
        EACH(pod, p, SEEN_PODS)
            if (is_owned(set, d) && is_owned(pod, set)) {
                pods++;
                good += is_good(pod, d);
            }
    if (pods != wanted || good != wanted || json_path_i64(d, "status.availableReplicas", 0) != wanted ||
        json_path_i64(d, "status.updatedReplicas", 0) != wanted)
        snprintf(p->why, sizeof p->why, "%s wants %lld pods, has %lld, %lld of them good, and says %lld available",
                 name_of(d), (long long)wanted, (long long)pods, (long long)good,
                 (long long)json_path_i64(d, "status.availableReplicas", 0));
}

/* Each pod is in exactly one counter, and nobody holds on to it any more. A node that is given up takes
 * its pods along, also those that have ended. */
static void check_job(struct picture *p, const struct json *job, bool node_lost)
{
    const struct json *status = json_get(job, "status"), *last = json_first(json_get(status, "conditions"));
    int64_t succeeded = 0, failed = 0, held = 0;
    EACH(pod, p, SEEN_PODS)
        if (is_owned(pod, job)) {
            succeeded += cstr_eq(json_path_cstr(pod, "status.phase"), "Succeeded");
            failed += cstr_eq(json_path_cstr(pod, "status.phase"), "Failed");
            held += json_count(json_path(pod, "metadata.finalizers"));
        }
    while (last && last->next)
        last = last->next;
    if (!cstr_eq(json_path_cstr(last, "type"), "Complete") || json_path_i64(status, "succeeded", 0) != JOB_COMPLETIONS ||
        succeeded > JOB_COMPLETIONS || (succeeded < JOB_COMPLETIONS && !node_lost) ||
        failed > json_path_i64(status, "failed", 0) || held)
        snprintf(p->why, sizeof p->why, "%s is %s with %lld and %lld pods counted; %lld succeeded, %lld failed, %lld are held", name_of(job),
                 json_path_cstr(last, "type"), (long long)json_path_i64(status, "succeeded", 0),
                 (long long)json_path_i64(status, "failed", 0), (long long)succeeded, (long long)failed, (long long)held);
}

static void check_users(struct world *w, struct picture *p)
{
    for (int i = 0; i < USERS; i++) {
        const struct sim_user *u = &w->users[i];
        char name[16];
        const struct json *found = NULL;
        snprintf(name, sizeof name, "app%d", i);
        EACH(d, p, SEEN_DEPLOYMENTS)
            if (cstr_eq(name_of(d), name))
                found = d;
        if (!u->sure)
            snprintf(p->why, sizeof p->why, "user %d is not sure yet", i);
        else if (u->exists != !!found || (found && json_path_i64(found, "spec.replicas", -1) != u->replicas))
            fail(w, "user %d: its Deployment is not as it was left", i);
    }
}

static bool names_address(struct picture *p, const char *service, const char *ip, size_t *ret_ready)
{
    bool found = false;
    *ret_ready = 0;
    EACH(s, p, SEEN_SLICES) {
        if (!cstr_eq(json_cstr(json_get(json_path(s, "metadata.labels"), "kubernetes.io/service-name")), service))
            continue;
        for (struct json *e = json_first(json_get(s, "endpoints")); e; e = e->next) {
            *ret_ready += json_path_bool(e, "conditions.ready", false);
            found = found || (json_path_bool(e, "conditions.ready", false) &&
                              cstr_eq(json_cstr(json_at(json_get(e, "addresses"), 0)), ip));
        }
    }
    return found;
}

static void check_service(struct picture *p, const struct json *service)
{
    const char *app = json_path_cstr(service, "spec.selector.app");
    size_t pods = 0, ready = 0;
    if (!app[0])
        return;
    names_address(p, name_of(service), "", &ready);
    EACH(pod, p, SEEN_PODS) {
        if (!cstr_eq(json_path_cstr(pod, "metadata.labels.app"), app) || !pod_is_ready(pod))
            continue;
        pods++;
        if (!names_address(p, name_of(service), json_path_cstr(pod, "status.podIP"), &ready))
            snprintf(p->why, sizeof p->why, "no EndpointSlice of %s names pod %s", name_of(service), name_of(pod));
    }
    size_t addresses = SIZE_MAX;
    EACH(e, p, SEEN_ENDPOINTS)
        if (cstr_eq(name_of(e), name_of(service)))
            addresses = json_count(json_get(json_first(json_get(e, "subsets")), "addresses"));
    if (pods != addresses)
        snprintf(p->why, sizeof p->why, "Endpoints of %s name %zu ready pods of %zu", name_of(service), addresses, pods);
    if (pods != ready)
        snprintf(p->why, sizeof p->why, "EndpointSlices of %s name %zu ready pods of %zu", name_of(service), ready, pods);
}

static void check_quota(struct world *w, struct picture *p, const struct json *quota)
{
    int64_t count = 0, used, hard;
    bool pods = json_path(quota, "spec.hard.count/pods");
    const char *what = pods ? "count/pods" : "configmaps";
    EACH(c, p, pods ? SEEN_PODS : SEEN_CONFIGS)
        count += cstr_eq(json_path_cstr(c, "metadata.namespace"), json_path_cstr(quota, "metadata.namespace"));
    if (str_to_i64(json_path_str(json_path(quota, "status.used"), what), &used) ||
        str_to_i64(json_path_str(json_path(quota, "status.hard"), what), &hard))
        used = hard = -1;
    if (count != used)
        snprintf(p->why, sizeof p->why, "the quota says %lld %s, there are %lld", (long long)used, what, (long long)count);
    if (count > hard && hard >= 0)
        fail(w, "%lld %s are more than the quota allows", (long long)count, what);
}

static bool in_phase(const struct json *o, const char *phase)
{
    return cstr_eq(json_path_cstr(o, "status.phase"), phase);
}

/* A bound claim and its volume name each other, so no volume has two; and none waits while one is free. */
static void check_claims(struct picture *p)
{
    size_t waiting = 0, available = 0, bound = 0;
    EACH(c, p, SEEN_CLAIMS) {
        const struct json *volume = NULL;
        EACH(v, p, SEEN_VOLUMES)
            if (cstr_eq(name_of(v), json_path_cstr(c, "spec.volumeName")))
                volume = v;
        waiting += in_phase(c, "Pending") && !json_path_str(c, "spec.storageClassName").n;
        if (!in_phase(c, "Bound"))
            continue;
        bound++;
        if (!cstr_eq(json_path_cstr(volume, "spec.claimRef.uid"), json_path_cstr(c, "metadata.uid")))
            snprintf(p->why, sizeof p->why, "claim %s is bound to volume %s, which is another's", name_of(c),
                     json_path_cstr(c, "spec.volumeName"));
    }
    EACH(v, p, SEEN_VOLUMES) {
        available += in_phase(v, "Available");
        bound -= in_phase(v, "Bound");
    }
    if (bound)
        snprintf(p->why, sizeof p->why, "there are not as many bound claims as bound volumes");
    if (waiting && available)
        snprintf(p->why, sizeof p->why, "%zu claims wait beside %zu free volumes", waiting, available);
}

bool formed(struct world *w)
{
    struct plane *leader = leading(w);
    if (!leader || (int)store_members(leader->store)->count != w->plane_count)
        return false;
    for (int i = 0; i < w->plane_count; i++) {
        const struct raft_member *m = w->planes[i].control ? raft_members_find(store_members(leader->store),
                                                                               store_id(w->planes[i].store)) : NULL;
        if (!m || m->learner || !w->planes[i].api)
            return false;
    }
    return true;
}

const char *check_rest(struct world *w)
{
    static struct picture p;
    struct plane *leader = leading(w);
    const char *why;
    if (!formed(w))
        return "the planes are not all there";
    if ((why = lan_check(w)))
        return why;
    if (!fleet_founded(w))
        return "the fleet is not there";
    for (int i = 0; i < w->plane_count; i++)
        if ((why = check_copies(&w->planes[i], leader)))
            return why;
    p.why[0] = 0;
    arena_init(&p.a, 64 << 20);
    for (int i = 0; i < SEEN_COUNT; i++) {
        p.of[i].a = &p.a;
        p.of[i].count = 0;
        cache_each(leader->observer.caches[i], add, &p.of[i]);
    }
    check_owners(&p);
    EACH(d, &p, SEEN_DEPLOYMENTS)
        check_deployment(&p, d);
    EACH(b, &p, SEEN_BUDGETS)
        if (json_path_i64(b, "status.disruptionsAllowed", 0) != 1 || json_path_i64(b, "status.currentHealthy", 0) != 3)
            snprintf(p.why, sizeof p.why, "budget %s does not allow one of three pods to go", name_of(b));
    EACH(s, &p, SEEN_STATEFULS)
        check_set(&p, s, json_path_i64(s, "spec.replicas", 0), "metadata.name", "status.replicas");
    EACH(d, &p, SEEN_DAEMONS)
        check_set(&p, d, WORKERS, "spec.nodeName", "status.numberReady");
    EACH(j, &p, SEEN_JOBS)
        check_job(&p, j, w->fleet.node_lost);
    EACH(s, &p, SEEN_SERVICES)
        check_service(&p, s);
    EACH(q, &p, SEEN_QUOTAS)
        check_quota(w, &p, q);
    check_claims(&p);
    if (!p.why[0])
        check_users(w, &p);
    arena_done(&p.a);
    return p.why[0] ? p.why : NULL;
}
