/*
 * Node lifecycle: a node whose kubelet is not heard becomes Unknown, conditions become taints, and the
 * pods of a silent node are not ready. Driving pods away is taint_eviction.c's.
 *
 * Heard is what changes before our eyes: renewals are never compared with our clock, so a node whose
 * clock is wrong is as good as any, and a control plane that has just begun gives everybody the
 * whole grace. Source: kubernetes.io, "Nodes"; upstream's pkg/controller/nodelifecycle.
 */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/nodes/node_zones.h"
#include "lib/codec/condition.h"

enum { GRACE_MS = 50 * 1000, STARTUP_GRACE_MS = 60 * 1000, CHECK_MS = 5000 };

struct health { /* of one node, as observed */
    uint64_t renewed, beat; /* hashes of its lease's renewal and of its last heartbeat */
    int64_t heard_ms;
    bool ready, reconciled;
    bool fell; /* it was ready, and no event has said yet that it is not */
};

struct lifecycle {
    struct ctl_unit unit;
    struct cache *nodes, *pods;
    struct map health; /* by node name */
    struct map removed; /* name of a deleted node -> its uid, until the event is recorded */
    struct node_zones *zones;
    bool all_silent, any_ready; /* now; ever */
};

static int64_t now_ms(const struct lifecycle *l)
{
    return loop_now_ms(l->unit.client.loop);
}

static const char *ready_status(const struct json *node)
{
    return json_path_cstr(ctl_condition(node, "Ready"), "status");
}

/* ---- taints ---- */

static const struct {
    const char *condition, *status, *taint;
} taints[] = {
    {"Ready", "False", "node.kubernetes.io/not-ready"},
    {"Ready", "Unknown", "node.kubernetes.io/unreachable"},
    {"MemoryPressure", "True", "node.kubernetes.io/memory-pressure"},
    {"DiskPressure", "True", "node.kubernetes.io/disk-pressure"},
    {"PIDPressure", "True", "node.kubernetes.io/pid-pressure"},
    {"NetworkUnavailable", "True", "node.kubernetes.io/network-unavailable"},
};
enum { EXECUTING = 2 }; /* how many of them, from the first, drive pods away too */

#define UNSCHEDULABLE "node.kubernetes.io/unschedulable"

static bool managed(const struct json *taint)
{
    const char *key = json_path_cstr(taint, "key"), *effect = json_path_cstr(taint, "effect");
    for (size_t i = 0; i < sizeof taints / sizeof taints[0]; i++)
        if (cstr_eq(key, taints[i].taint))
            return cstr_eq(effect, "NoSchedule") || (i < EXECUTING && cstr_eq(effect, "NoExecute"));
    return cstr_eq(key, UNSCHEDULABLE) && cstr_eq(effect, "NoSchedule");
}

static const struct json *find_taint(const struct json *list, const char *key, const char *effect)
{
    for (struct json *t = json_first(list); t; t = t->next)
        if (cstr_eq(json_path_cstr(t, "key"), key) && cstr_eq(json_path_cstr(t, "effect"), effect))
            return t;
    return NULL;
}

static void add_taint(struct arena *a, struct json *to, const struct json *before, const char *key,
                      const char *effect, const char *now)
{
    const struct json *have = find_taint(before, key, effect);
    if (have) {
        json_append(a, to, json_clone(a, have));
        return;
    }
    struct json *t = json_append(a, to, json_new(a, JSON_OBJECT));
    json_set_cstr(a, t, "key", key);
    json_set_cstr(a, t, "effect", effect);
    if (cstr_eq(effect, "NoExecute"))
        json_set_cstr(a, t, "timeAdded", now);
}

/* A node that had one of the two keeps having one; the first is given in its zone's turn. */
static bool may_execute(struct lifecycle *l, struct plan *p, const char *name, const struct json *before)
{
    int64_t wait_ms;
    if (node_zones_all_silent(l->zones))
        return false;
    for (size_t i = 0; i < EXECUTING; i++)
        if (find_taint(before, taints[i].taint, "NoExecute"))
            return true;
    if (node_zones_turn(l->zones, name, now_ms(l), &wait_ms))
        return true;
    plan_requeue(p, wait_ms < CHECK_MS ? wait_ms : CHECK_MS);
    return false;
}

static struct json *wanted_taints(struct lifecycle *l, struct arena *a, struct plan *p, const struct json *node)
{
    const struct json *before = json_path(node, "spec.taints");
    const char *now = plan_now_text(p), *name = json_path_cstr(node, "metadata.name");
    struct json *out = json_new(a, JSON_ARRAY);
    for (struct json *t = json_first(before); t; t = t->next)
        if (!managed(t))
            json_append(a, out, json_clone(a, t));
    for (size_t i = 0; i < sizeof taints / sizeof taints[0]; i++) {
        const struct json *c = ctl_condition(node, taints[i].condition);
        if (!c || !cstr_eq(json_path_cstr(c, "status"), taints[i].status))
            continue;
        add_taint(a, out, before, taints[i].taint, "NoSchedule", now);
        if (i < EXECUTING && may_execute(l, p, name, before))
            add_taint(a, out, before, taints[i].taint, "NoExecute", now);
    }
    if (json_path_bool(node, "spec.unschedulable", false))
        add_taint(a, out, before, UNSCHEDULABLE, "NoSchedule", now);
    return out;
}

/* The order of what stays is kept, so equal sets are not always equal lists. Those that are not
 * managed here are copies. */
static bool same_taints(const struct json *have, const struct json *wanted)
{
    if (json_count(have) != json_count(wanted))
        return false;
    for (struct json *t = json_first(wanted); t; t = t->next)
        if (managed(t) && !find_taint(have, json_path_cstr(t, "key"), json_path_cstr(t, "effect")))
            return false;
    return true;
}

/* The deprecated labels for the OS and architecture follow the current ones. True: one changed. */
static bool copy_beta_labels(struct arena *a, struct json *labels)
{
    static const char *const beta[] = {"beta.kubernetes.io/os", "beta.kubernetes.io/arch"};
    bool changed = false;
    for (size_t i = 0; i < sizeof beta / sizeof beta[0]; i++) {
        const struct json *value = json_get(labels, beta[i] + strlen("beta."));
        if (!value || json_equal(value, json_get(labels, beta[i])))
            continue;
        json_set(a, labels, beta[i], json_clone(a, value));
        changed = true;
    }
    return changed;
}

static void put_taints_and_labels(struct lifecycle *l, struct arena *a, struct plan *p, struct json *node)
{
    struct json *wanted = wanted_taints(l, a, p, node);
    if (!copy_beta_labels(a, json_path(node, "metadata.labels")) && same_taints(json_path(node, "spec.taints"), wanted))
        return;
    char *path = ctl_object_path(a, NULL, "v1", "nodes", node, NULL);
    struct json *copy = json_clone(a, node);
    struct json *spec = json_object_at(a, copy, "spec");
    if (json_count(wanted))
        json_set(a, spec, "taints", wanted);
    else
        json_remove(spec, "taints");
    if (path)
        plan_update(p, path, copy, l->nodes);
}

/* ---- a node that is not heard ---- */

static struct health *health_of(struct lifecycle *l, const char *name)
{
    struct health *h = map_get(&l->health, str_of(name));
    if (h || !(h = mem_zalloc(sizeof *h)))
        return h;
    h->heard_ms = now_ms(l);
    if (map_set(&l->health, str_of(name), h, NULL) == 0)
        return h;
    mem_free(h);
    return NULL;
}

static void hear(struct lifecycle *l, struct health *h, uint64_t *last, const struct json *what)
{
    uint64_t now = str_hash(json_str(what));
    if (now != *last)
        h->heard_ms = now_ms(l);
    *last = now;
}

/* Milliseconds until the node counts as silent; 0: it does. */
static int64_t grace_left(const struct lifecycle *l, const struct json *node, const struct health *h)
{
    int64_t grace = ctl_condition(node, "Ready") ? GRACE_MS : STARTUP_GRACE_MS;
    int64_t left = h->heard_ms + grace - now_ms(l);
    return left >= 0 ? left + 1 : 0;
}

static void mark_unknown(struct lifecycle *l, struct arena *a, struct plan *p, const struct json *node)
{
    static const char *const types[] = {"Ready", "MemoryPressure", "DiskPressure", "PIDPressure"};
    struct json *copy = json_clone(a, node), *status = json_object_at(a, copy, "status");
    struct json *conditions = json_array_at(a, status, "conditions");
    bool changed = false;

    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        const struct json *have = ctl_condition(copy, types[i]);
        if (cstr_eq(json_path_cstr(have, "status"), "Unknown"))
            continue;
        const struct condition_update update = {
            .type = types[i], .status = "Unknown",
            .reason = have ? "NodeStatusUnknown" : "NodeStatusNeverUpdated",
            .message = have ? "Kubelet stopped posting node status." : "Kubelet never posted node status.",
            .now = plan_now_text(p)};
        changed |= condition_set(a, status, &update);
    }
    for (struct json *c = json_first(conditions); c; c = c->next)
        if (!ctl_condition(node, json_path_cstr(c, "type")))
            json_set(a, c, "lastHeartbeatTime", json_clone(a, json_path(node, "metadata.creationTimestamp")));
    char *path = ctl_object_path(a, NULL, "v1", "nodes", node, "status");
    if (path && changed)
        plan_update(p, path, copy, l->nodes);
}

/* ---- its pods ---- */

struct marking {
    struct lifecycle *l;
    struct arena *arena;
    struct plan *plan;
};

static bool mark_pod(void *ctx, struct object *o)
{
    struct marking *m = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *pod = object_json(o, &a);
    if (!pod || !ctl_pod_ready(pod))
        return true;
    struct json *body = json_new(m->arena, JSON_OBJECT), *status = json_object_at(m->arena, body, "status");
    const struct condition_update update = {.type = "Ready", .status = "False", .now = plan_now_text(m->plan)};
    condition_set(m->arena, status, &update);
    json_set_path(m->arena, body, "metadata.uid", json_new_cstr(m->arena, o->uid));
    char *path = ctl_object_path(m->arena, NULL, "v1", "pods", pod, "status");
    if (path)
        plan_patch(m->plan, path, "application/strategic-merge-patch+json", body, m->l->pods,
                   PLAN_TOLERATE_NOT_FOUND | PLAN_TOLERATE_ANY);
    plan_event(m->plan, pod, "Warning", "NodeNotReady", "node-controller", "Node is not ready");
    return true;
}

/* A silent node's pods are never ready. A kubelet that reports its node as not ready goes on
 * reporting its pods. */
static void mark_pods(struct lifecycle *l, struct arena *a, struct plan *p, const struct json *node, struct health *h)
{
    struct marking m = {l, a, p};
    const char *name = json_path_cstr(node, "metadata.name");
    if (h->fell)
        plan_event(p, node, "Normal", "NodeNotReady", "node-controller",
                   arena_printf(a, "Node %s status is now: NodeNotReady", name));
    if (cstr_eq(ready_status(node), "Unknown"))
        cache_index_each(l->pods, "node", name, mark_pod, &m);
    h->fell = false;
}

/* ---- nodes that come and go ---- */

/* Older nodes were reported by an earlier leader: thousands of events would delay a failover. */
static void report_registered(struct plan *p, const struct json *node, struct health *h)
{
    const int64_t age_s = plan_now_s(p) - ctl_time(json_path(node, "metadata.creationTimestamp"));
    if (!h->reconciled && age_s < STARTUP_GRACE_MS / 1000)
        plan_event(p, node, "Normal", "RegisteredNode", "node-controller",
                   arena_printf(plan_arena(p), "Node %s event: Registered Node %s in Controller",
                                json_path_cstr(node, "metadata.name"), json_path_cstr(node, "metadata.name")));
    h->reconciled = true;
}

static void note_removed(struct lifecycle *l, const struct object *node)
{
    char *uid = mem_strdup(node->uid);
    void *replaced = NULL;
    int rc = uid ? map_set(&l->removed, str_of(node->name), uid, &replaced) : -E_NOMEM;
    mem_free(rc < 0 ? uid : replaced);
}

static void report_removed(struct lifecycle *l, struct plan *p, const char *name)
{
    struct arena *a = plan_arena(p);
    CLEANUP_FREE char *uid = map_remove(&l->removed, str_of(name));
    if (!uid)
        return;
    struct json *node = json_new(a, JSON_OBJECT), *meta = json_object_at(a, node, "metadata");
    json_set_cstr(a, node, "apiVersion", "v1");
    json_set_cstr(a, node, "kind", "Node");
    json_set_cstr(a, meta, "name", name);
    json_set_str(a, meta, "uid", arena_str(a, str_of(uid)));
    plan_event(p, node, "Normal", "RemovingNode", "node-controller",
               arena_printf(a, "Node %s event: Removing Node %s from Controller", name, name));
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct lifecycle *l = ctx;
    const char *none, *name;
    int rc = controller_key(a, key, &none, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *o = cache_get(l->nodes, "", name);
    struct json *node = o ? object_json(o, a) : NULL;
    struct health *h = o ? health_of(l, name) : NULL;
    report_removed(l, p, name);
    if (!node || !h)
        return o ? -E_NOMEM : 0;
    int64_t left = grace_left(l, node, h);
    bool well = left && cstr_eq(ready_status(node), "True");
    plan_requeue(p, well ? left : CHECK_MS); /* whatever changes brings it back sooner */
    if (plan_failure(p, "PUT")) /* the backoff of a rejected taint must not delay noticing a failure */
        controller_enqueue_after(l->unit.controller, key, CHECK_MS);
    report_registered(p, node, h);
    mark_pods(l, a, p, node, h);
    if (!left)
        mark_unknown(l, a, p, node);
    put_taints_and_labels(l, a, p, node);
    return 0;
}

/* ---- what brings it about ---- */

static bool enqueue_node(void *ctx, struct object *o)
{
    struct lifecycle *l = ctx;
    struct health *h = map_get(&l->health, str_of(o->name));
    if (h && !l->all_silent)
        h->heard_ms = now_ms(l);
    controller_enqueue_object(l->unit.controller, o);
    return true;
}

/* Where nobody was heard it was rather us: when one is back, the others have their grace anew. */
static void look_at_all(struct lifecycle *l)
{
    bool silent = node_zones_all_silent(l->zones);
    if (silent == l->all_silent)
        return;
    l->all_silent = silent;
    if (silent && l->any_ready)
        log_warn("no node is ready: pods are not evicted");
    cache_each(l->nodes, enqueue_node, l);
}

/* Upstream prefers the deprecated label. */
static const char *topology_label(const struct json *labels, const char *beta, const char *current)
{
    return json_cstr(json_get(labels, json_get(labels, beta) ? beta : current));
}

static int count_node(struct lifecycle *l, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_read(new, &a), *ready_now = ctl_condition(node, "Ready");
    const struct json *labels = json_path(node, "metadata.labels");
    struct health *h = health_of(l, new->name);
    const char *zone = arena_printf(&a, "%s/%s",
                                    topology_label(labels, "failure-domain.beta.kubernetes.io/region", "topology.kubernetes.io/region"),
                                    topology_label(labels, "failure-domain.beta.kubernetes.io/zone", "topology.kubernetes.io/zone"));
    bool ready = cstr_eq(ready_status(node), "True");
    if (!node || !h || !zone)
        return -E_NOMEM;
    hear(l, h, &h->beat, json_get(ready_now, "lastHeartbeatTime"));
    if (old && !ready && h->ready)
        h->fell = true;
    h->ready = ready;
    l->any_ready |= ready;
    if (json_get(labels, "node.kubernetes.io/exclude-disruption"))
        return node_zones_set(l->zones, new->name, zone, NODE_ZONES_EXCLUDED);
    return node_zones_set(l->zones, new->name, zone, ready ? NODE_ZONES_READY : NODE_ZONES_SILENT);
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct lifecycle *l = unit;
    int rc = new ? count_node(l, old, new) : 0;
    if (rc < 0)
        log_err("node %s: %s", new->name, err_text(rc));
    if (!new) {
        node_zones_remove(l->zones, old->name);
        mem_free(map_remove(&l->health, str_of(old->name)));
        note_removed(l, old);
    }
    controller_enqueue_object(l->unit.controller, new ? new : old);
    look_at_all(l);
}

static void lease_changed(void *unit, struct object *old, struct object *new)
{
    struct lifecycle *l = unit;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct health *h = new && cstr_eq(new->namespace, "kube-node-lease") ? map_get(&l->health, str_of(new->name)) : NULL;
    (void)old;
    if (h)
        hear(l, h, &h->renewed, json_path(object_read(new, &a), "spec.renewTime"));
}

static void done(struct ctl_unit *unit)
{
    struct lifecycle *l = (struct lifecycle *)unit;
    map_done(&l->health, mem_free);
    map_done(&l->removed, mem_free);
    node_zones_free(l->zones);
}

int node_lifecycle_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct lifecycle), "node-lifecycle", reconcile, &u);
    if (rc < 0)
        return rc;
    struct lifecycle *l = (struct lifecycle *)u;
    u->done = done;
    rc = node_zones_new(&l->zones);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &l->nodes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/coordination.k8s.io/v1/leases", lease_changed, NULL);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/pods", &l->pods);
    return rc < 0 ? rc : cache_index_add(l->pods, "node", ctl_index_pod_node);
}
