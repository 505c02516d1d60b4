/*
 * Node lifecycle: a node whose kubelet is not heard becomes Unknown, conditions become taints, and the
 * pods of a silent node are not ready. Driving pods away is taint_eviction.c's.
 *
 * Heard is what changes before our eyes: renewals are never compared with our clock, so a node whose
 * clock is wrong is as good as any, and a control plane that has just begun gives everybody the
 * whole grace.
 *
 * A Ready node whose Lease is late, and that other nodes report as silent (node_witnesses.h), is
 * unresponsive. It becomes Unknown sooner, and some of its pods are evicted early (early_eviction.h).
 * Its NoExecute taint, from which tolerations count, still waits for the whole grace.
 *
 * Keys: "/NODE", and EVICT_KEY "/NODE" for the early evictions. Source: kubernetes.io, "Nodes"; upstream's pkg/controller/nodelifecycle.
 */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/nodes/early_eviction.h"
#include "controlplane/controllers/nodes/node_witnesses.h"
#include "controlplane/controllers/nodes/node_zones.h"
#include "kube/machine_api/machine_power.h"
#include "kube/machine_api/node_failure.h"
#include "lib/codec/condition.h"

#define EVICT_KEY "evict"
#define NODE_LEASES "kube-node-lease"

enum { GRACE_S = 50, UNRESPONSIVE_GRACE_S = 12, EARLY_EVICTION_S = 25 }; /* the defaults of node_failure */
enum { STARTUP_GRACE_MS = 60 * 1000, CHECK_MS = 5000, FLAPPING_MS = 60 * 60 * 1000 };
enum { TAINT_SEEN_MS = 2000 }; /* from marking a node until the scheduler avoids it */

struct health { /* of one node, as observed */
    uint64_t renewed, beat; /* hashes of its lease's renewal and of its last heartbeat */
    int64_t heard_ms;
    bool ready, reconciled;
    bool fell; /* it was ready, and no event has said yet that it is not */
    int64_t marked_ms;    /* when it was last marked as unresponsive */
    int64_t explained_ms; /* when its pods were last told why they are not evicted early */
    int64_t mass_failure_ms; /* when its early eviction was last due while most nodes were not ready */
    int64_t evicted_ms;   /* of its last early eviction */
    uint64_t evicted_kubelet; /* kubelet_of at that time */
};

struct lifecycle {
    struct ctl_unit unit;
    struct cache *nodes, *pods, *leases, *machines;
    int64_t grace_ms, unresponsive_grace_ms, early_eviction_ms;
    struct node_witnesses witnesses;
    struct early_eviction early;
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

/* Milliseconds until the node counts as silent; 0: it does. */
static int64_t grace_left(const struct lifecycle *l, const struct json *node, const struct health *h)
{
    int64_t grace = ctl_condition(node, "Ready") || l->grace_ms > STARTUP_GRACE_MS ? l->grace_ms : STARTUP_GRACE_MS;
    int64_t left = h->heard_ms + grace - now_ms(l);
    return left >= 0 ? left + 1 : 0;
}

static bool is_marked_unresponsive(const struct json *node)
{
    return cstr_eq(ready_status(node), "Unknown") &&
           cstr_eq(json_path_cstr(ctl_condition(node, "Ready"), "reason"), NODE_UNRESPONSIVE);
}

/* The whole cluster was switched off, and this node is not back yet. */
static bool is_suspended(const struct lifecycle *l, struct plan *p, const char *name)
{
    return machine_power_is_suspended(object_json(cache_get(l->machines, "", name), plan_arena(p)), 1000 * plan_now_s(p));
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
static bool may_execute(struct lifecycle *l, struct plan *p, const struct json *node, const struct json *before)
{
    const char *name = json_path_cstr(node, "metadata.name");
    int64_t wait_ms;
    if (node_zones_all_silent(l->zones) || is_suspended(l, p, name))
        return false;
    for (size_t i = 0; i < EXECUTING; i++)
        if (find_taint(before, taints[i].taint, "NoExecute"))
            return true;
    wait_ms = is_marked_unresponsive(node) ? grace_left(l, node, map_get(&l->health, str_of(name))) : 0;
    if (!wait_ms && node_zones_turn(l->zones, name, now_ms(l), &wait_ms))
        return true;
    plan_requeue(p, wait_ms < CHECK_MS ? wait_ms : CHECK_MS);
    return false;
}

static struct json *wanted_taints(struct lifecycle *l, struct arena *a, struct plan *p, const struct json *node)
{
    const struct json *before = json_path(node, "spec.taints");
    const char *now = plan_now_text(p);
    struct json *out = json_new(a, JSON_ARRAY);
    for (struct json *t = json_first(before); t; t = t->next)
        if (!managed(t))
            json_append(a, out, json_clone(a, t));
    for (size_t i = 0; i < sizeof taints / sizeof taints[0]; i++) {
        const struct json *c = ctl_condition(node, taints[i].condition);
        if (!c || !cstr_eq(json_path_cstr(c, "status"), taints[i].status))
            continue;
        add_taint(a, out, before, taints[i].taint, "NoSchedule", now);
        if (i < EXECUTING && may_execute(l, p, node, before))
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

/* Milliseconds until its Lease is late; 0: it is. */
static int64_t until_late(const struct lifecycle *l, const struct health *h)
{
    int64_t left = h->heard_ms + l->unresponsive_grace_ms - now_ms(l);
    return left > 0 ? left : 0;
}

/* For how long enough other nodes have reported it as silent. Negative: they do not. This machine
 * runs, whatever they say: in a cluster of two, a worker would otherwise decide on it alone. */
static int64_t reported_ms(const struct lifecycle *l, const struct json *node)
{
    const char *name = json_path_cstr(node, "metadata.name");
    const unsigned needed = cache_count(l->nodes) > 2 ? 2 : 1;
    if (!node_allows_fast_failover(node) || cstr_eq(name, l->unit.ctl->node_name))
        return -1;
    return node_witnesses_agreed_ms(&l->witnesses, name, needed, l->unresponsive_grace_ms, now_ms(l));
}

/* A node that has said that it is not ready, as before a reboot, is not. */
static bool is_unresponsive(const struct lifecycle *l, struct plan *p, const struct json *node, const struct health *h)
{
    if (!cstr_eq(ready_status(node), "True") || reported_ms(l, node) < 0)
        return false;
    if (until_late(l, h))
        plan_requeue(p, until_late(l, h));
    return !until_late(l, h);
}

static const char *still_off_message(struct arena *a, const char *name)
{
    return arena_printf(a, "The node has not started since the cluster was shut down, and keeps its pods. Switch it on, "
                        "or release them with: kubectl delete nodemachine %s", name);
}

static void mark_unknown(struct lifecycle *l, struct arena *a, struct plan *p, const struct json *node, bool unresponsive)
{
    static const char *const types[] = {"Ready", "MemoryPressure", "DiskPressure", "PIDPressure"};
    struct json *copy = json_clone(a, node), *status = json_object_at(a, copy, "status");
    struct json *conditions = json_array_at(a, status, "conditions");
    const char *name = json_path_cstr(node, "metadata.name"), *still_off = still_off_message(a, name);
    const bool suspended = is_suspended(l, p, name);
    bool changed = false;

    for (size_t i = 0; still_off && i < sizeof types / sizeof types[0]; i++) {
        const struct json *have = ctl_condition(copy, types[i]);
        const bool is_ready = cstr_eq(types[i], "Ready");
        if (cstr_eq(json_path_cstr(have, "status"), "Unknown") &&
            (!is_ready || suspended == cstr_eq(json_path_cstr(have, "message"), still_off)))
            continue;
        struct condition_update update = {
            .type = types[i], .status = "Unknown",
            .reason = have ? "NodeStatusUnknown" : "NodeStatusNeverUpdated",
            .message = have ? "Kubelet stopped posting node status." : "Kubelet never posted node status.",
            .now = plan_now_text(p)};
        if (is_ready && suspended) {
            update.message = still_off;
        } else if (is_ready && unresponsive) {
            update.reason = NODE_UNRESPONSIVE;
            update.message = "Kubelet stopped posting node status, and the node does not respond to other nodes.";
        }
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

/* ---- early evictions ---- */

/* Late nodes count too: when many fail at once, some have no witness left, and are still Ready. If
 * most were not ready, that holds until this node is back: after a power cut, it may only boot last. */
static bool is_part_of_mass_failure(const struct lifecycle *l, struct health *node)
{
    struct map_iter it;
    void *value;
    size_t not_ready = 0, late = 0;
    for (map_iter_init(&l->health, &it); map_iter_next(&l->health, &it, NULL, &value);) {
        const struct health *h = value;
        not_ready += !h->ready;
        late += h->ready && !until_late(l, h);
    }
    if (2 * not_ready > l->health.count)
        node->mass_failure_ms = now_ms(l);
    return node->mass_failure_ms > node->heard_ms || 2 * (not_ready + late) > l->health.count;
}

/* Differs for each start of the node's kubelet. */
static uint64_t kubelet_of(const struct lifecycle *l, struct arena *a, const char *name)
{
    return str_hash(json_path_str(object_json(cache_get(l->leases, NODE_LEASES, name), a), "spec.acquireTime"));
}

/* It came back from its last early eviction without a restart, so its link had failed. */
static bool is_flapping(const struct lifecycle *l, const struct health *h, uint64_t kubelet)
{
    return h->evicted_kubelet == kubelet && h->heard_ms > h->evicted_ms && now_ms(l) - h->evicted_ms < FLAPPING_MS;
}

static void report_withheld(struct plan *p, const struct json *node, const char *why)
{
    plan_event(p, node, "Warning", "EarlyEvictionSkipped", "node-controller",
               arena_printf(plan_arena(p), "The node's pods wait until their tolerations end: %s", why));
}

/* The node's own key enqueues this one every CHECK_MS while the node is marked. */
static int evict_early(struct lifecycle *l, struct arena *a, struct plan *p, const char *name)
{
    const struct json *node = object_json(cache_get(l->nodes, "", name), a);
    struct health *h = map_get(&l->health, str_of(name));
    struct ctl_list pods;
    if (!h || !is_marked_unresponsive(node) || is_suspended(l, p, name) || !early_eviction_is_on(&l->early, a))
        return 0;
    const int64_t silent_ms = reported_ms(l, node);
    int64_t wait_ms = l->early_eviction_ms - silent_ms;
    if (silent_ms < 0 || until_late(l, h))
        return 0;
    if (wait_ms <= 0)
        wait_ms = h->marked_ms + TAINT_SEEN_MS - now_ms(l);
    if (wait_ms > 0) {
        plan_requeue(p, wait_ms);
        return 0;
    }
    const uint64_t kubelet = kubelet_of(l, a, name);
    const bool explain = h->explained_ms <= h->heard_ms, flapping = is_flapping(l, h, kubelet);
    h->explained_ms = now_ms(l);
    if (flapping || is_part_of_mass_failure(l, h)) {
        if (explain)
            report_withheld(p, node, flapping ? "it has come back from an early eviction without a restart"
                                              : "more than half of the nodes have failed");
        return 0;
    }
    int rc = early_eviction_select(&l->early, p, name, explain, &pods);
    if (rc < 0 || !pods.count)
        return rc;
    const bool had_turn = plan_failure(p, "DELETE") || plan_failure(p, "PATCH"); /* retries would take all turns */
    if (!had_turn && !node_zones_turn(l->zones, name, now_ms(l), &wait_ms)) {
        plan_requeue(p, wait_ms);
        return 0;
    }
    h->evicted_ms = now_ms(l);
    h->evicted_kubelet = kubelet;
    early_eviction_evict(&l->early, p, &pods, name, silent_ms / 1000);
    return 0;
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
    const char *purpose, *name;
    int rc = controller_key(a, key, &purpose, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    if (cstr_eq(purpose, EVICT_KEY))
        return evict_early(l, a, p, name);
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
    const bool unresponsive = is_unresponsive(l, p, node, h);
    if (unresponsive)
        h->marked_ms = now_ms(l);
    if (!left || unresponsive)
        mark_unknown(l, a, p, node, unresponsive);
    put_taints_and_labels(l, a, p, node);
    const char *evict_key = is_marked_unresponsive(node) ? arena_printf(a, EVICT_KEY "/%s", name) : NULL;
    if (evict_key)
        controller_enqueue(l->unit.controller, evict_key);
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

static void enqueue_reported(void *unit, struct str name)
{
    struct lifecycle *l = unit;
    char key[300];
    if (map_has(&l->health, name) && str_format(key, sizeof key, "/%.*s", (int)name.n, name.p))
        controller_enqueue(l->unit.controller, key);
}

static void lease_changed(void *unit, struct object *old, struct object *new)
{
    struct lifecycle *l = unit;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct object *o = new ? new : old;
    if (!cstr_eq(o->namespace, NODE_LEASES))
        return;
    const struct json *lease = object_read(new, &a);
    struct health *h = new ? map_get(&l->health, str_of(new->name)) : NULL;
    if (h)
        hear(l, h, &h->renewed, json_path(lease, "spec.renewTime"));
    int rc = node_witnesses_note(&l->witnesses, object_read(old, &a), lease, now_ms(l), enqueue_reported, l);
    if (rc < 0)
        log_err("lease of node %s: %s", o->name, err_text(rc));
}

static void done(struct ctl_unit *unit)
{
    struct lifecycle *l = (struct lifecycle *)unit;
    map_done(&l->health, mem_free);
    map_done(&l->removed, mem_free);
    node_witnesses_done(&l->witnesses);
    node_zones_free(l->zones);
}

int node_lifecycle_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct lifecycle), "node-lifecycle", reconcile, &u);
    if (rc < 0)
        return rc;
    struct lifecycle *l = (struct lifecycle *)u;
    const struct json *settings = json_get(c->settings, "node_failure");
    l->grace_ms = 1000 * json_path_i64(settings, "grace_period_seconds", GRACE_S);
    l->unresponsive_grace_ms = 1000 * json_path_i64(settings, "unresponsive_grace_period_seconds", UNRESPONSIVE_GRACE_S);
    l->early_eviction_ms = 1000 * json_path_i64(settings, "early_eviction_seconds", EARLY_EVICTION_S);
    u->done = done;
    rc = node_zones_new(&l->zones);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &l->nodes);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/apis/coordination.k8s.io/v1/leases", lease_changed, &l->leases);
    if (rc == 0)
        rc = early_eviction_init(&l->early, u);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/pods", &l->pods);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/apis/machine.keelson.dev/v1alpha1/nodemachines", &l->machines);
    return rc < 0 ? rc : cache_index_add(l->pods, "node", ctl_index_pod_node);
}
