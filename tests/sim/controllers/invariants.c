/* See invariants.h. */
#include "tests/sim/controllers/invariants.h"

#include "lib/codec/condition.h"
#include "lib/port/net_prefix.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/controllers/fleet.h"
#include "tests/sim/controllers/informers.h"
#include "tests/sim/controllers/requests.h"
#include "tests/sim/controllers/users.h"

enum { NOTICE_S = 10, IDLE_S = 60, IDLE_WITHIN_S = 600, POLL_S = 5, MAX_REVISIONS = 1 << 20 };

static bool fleet_waived, node_lost;
static bool is_heartbeat[MAX_REVISIONS];
static const char *last_written = "nothing";

/* ---- the fleet ---- */

/* A controller answers only for the pods that it removes itself. After any other loss of a pod or
 * a node, its promise holds again once the workload has recovered. */
static struct workload {
    const char *name;
    int wanted;           /* 0: none, or one for each node */
    int64_t disrupted_ns; /* 0: it has recovered */
} workloads[] = {
    {"site", SITE_REPLICAS, 0}, {"quorum", QUORUM_REPLICAS, 0}, {"agent", 0, 0}, {"db", 0, 0}};

static void disrupt_fleet(void)
{
    for (size_t i = 0; i < COUNT(workloads); i++)
        workloads[i].disrupted_ns = sim.now_ns;
}

static bool serves(const struct json *pod)
{
    return condition_is_true(pod, "Ready") && !is_deleting(pod);
}

static int count_serving(const char *name_prefix)
{
    int count = 0;
    JSON_EACH (pod, informer_items(PODS))
        count += serves(pod) && str_starts(str_of(name_of(pod)), str_of(name_prefix));
    return count;
}

static void check_order(const char *name)
{
    const char ordinal = name[strlen("db-")];
    if (ordinal > '0' && !count_serving(sim_text("db-%c", ordinal - 1)))
        sim_fail("%s is created before the pod before it is ready", name);
}

static bool has_terminated(const struct json *pod)
{
    const char *phase = json_path_cstr(pod, "status.phase");
    return cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed");
}

/* As upstream, a deleted pod that has terminated does not count. */
static void check_one_for_node(const struct json *created)
{
    JSON_EACH (pod, informer_items(PODS))
        if (pod != created && !(is_deleting(pod) && has_terminated(pod)) &&
            json_equal(json_path(pod, "spec.affinity"), json_path(created, "spec.affinity")))
            sim_fail("%s is the second pod of its DaemonSet for a node", name_of(created));
}

static void check_stopped(const struct json *deleted)
{
    EACH_NODE (m)
        for (const struct fake_container *c = NULL; (c = containers_next(m->id, c));)
            if (cstr_eq(c->pod->uid, json_path_cstr(deleted, "metadata.uid")))
                sim_fail("%s is deleted while it runs", name_of(deleted));
}

static const struct json *list_at(const char *path, int64_t revision)
{
    const struct json *items;
    UNTIL(owner_list(
        sim_text("%s?resourceVersionMatch=Exact&resourceVersion=%lld", path, (long long)revision),
        &items));
    return items;
}

static bool has_agent(const struct json *node, const struct json *pods)
{
    JSON_EACH (pod, pods)
        if (cstr_eq(json_path_cstr(pod, "metadata.labels.app"), "agent") &&
            cstr_eq(json_path_cstr(pod, "spec.nodeName"), name_of(node)) && !has_terminated(pod))
            return true;
    return false;
}

static bool is_readiness_taint(const struct json *taint)
{
    const char *key = json_path_cstr(taint, "key");
    return cstr_eq(key, "node.kubernetes.io/not-ready") ||
           cstr_eq(key, "node.kubernetes.io/unreachable");
}

static bool has_uncounted_node(int64_t revision, const struct json *pods)
{
    const struct json *nodes = list_at("/api/v1/nodes", revision);
    JSON_EACH (node, nodes)
        JSON_EACH (taint, json_path(node, "spec.taints"))
            if (is_readiness_taint(taint) && !has_agent(node, pods)) {
                sim_trace("%s is not ready at revision %lld, so agent does not count it",
                          name_of(node), (long long)revision);
                return true;
            }
    return false;
}

/* As upstream, a DaemonSet does not count a node that has no pod and takes none. The watch of the
 * nodes may be behind that of the pods, so this reads them at the pod's revision, and at those that
 * may have been committed while the controller's request was on its way. */
static void check_agent_is_excused(void *pod)
{
    enum { REVISIONS_IN_FLIGHT = 16 };
    const struct json *pods = list_at("/api/v1/pods", revision_of(pod));
    for (int back = 0; back <= REVISIONS_IN_FLIGHT; back++)
        if (has_uncounted_node(revision_of(pod) - back, pods))
            return;
    sim_fail("%s is removed while another pod of agent is unavailable", name_of(pod));
}

static void check_fleet_pod(struct workload *w, const struct json *old, const struct json *new)
{
    const bool is_db = cstr_eq(w->name, "db"), is_agent = cstr_eq(w->name, "agent");
    const int wanted = is_agent ? (int)machines_count(false) : w->wanted;
    const int serving = count_serving(w->name);
    const bool lost = serves(old) && !serves(new);
    if (lost && new && !is_deleting(new))
        w->disrupted_ns = sim.now_ns;
    if (!new && !is_agent)
        check_stopped(old);
    if (!old && is_agent)
        check_one_for_node(new);
    if (!w->disrupted_ns && !old && is_db)
        check_order(name_of(new));
    if (!w->disrupted_ns && lost && serving == wanted - 2 && is_agent)
        task_start(check_agent_is_excused, (void *)(new ?: old));
    else if (!w->disrupted_ns && lost && serving < wanted - 1)
        sim_fail("%s is down to %d of %d pods, but only one may be unavailable", w->name, serving,
                 wanted);
    if (serving >= wanted && sim.now_ns > w->disrupted_ns + NOTICE_S * SECOND)
        w->disrupted_ns = 0;
}

static void check_surge(const struct json *old, const struct json *new)
{
    long long sum = 0;
    if (fleet_waived || !cstr_eq(namespace_of(new), "fleet") ||
        json_path_i64(new, "spec.replicas", 0) <= json_path_i64(old, "spec.replicas", 0))
        return;
    JSON_EACH (set, informer_items(REPLICA_SETS))
        sum += cstr_eq(namespace_of(set), "fleet") ? json_path_i64(set, "spec.replicas", 0) : 0;
    if (sum > SITE_REPLICAS + 1)
        sim_fail("site is up to %lld pods, which is more than maxSurge allows", sum);
}

/* ---- addresses ---- */

static const char *address_in_use(const struct json *pod)
{
    return has_terminated(pod) ? "" : json_path_cstr(pod, "status.podIP");
}

/* A machine that has restarted gives out addresses again. As upstream, the status of a pod shows
 * its former address until it has a new sandbox. */
static bool is_stale(const struct json *pod, const struct json *new)
{
    const char *node = json_path_cstr(pod, "spec.nodeName");
    char text[NET_ADDR_TEXT];
    int sandboxes = 0;
    EACH_NODE (m) {
        const struct fake_pod *all = containers_table(m->id)->pods;
        for (const struct fake_pod *p = all; p < all + TABLE_PODS; p++)
            sandboxes += p->alive && p->addr_count &&
                         cstr_eq(net_addr_format(p->addrs, false, text), address_in_use(pod));
    }
    return sandboxes < 2 && cstr_eq(node, json_path_cstr(new, "spec.nodeName"));
}

static void check_pod(const struct json *old, const struct json *new)
{
    const char *ip = address_in_use(new), *app = json_path_cstr(new ?: old, "metadata.labels.app");
    if (!old && !new)
        disrupt_fleet();
    for (struct workload *w = workloads; w < workloads + COUNT(workloads); w++)
        if (!fleet_waived && cstr_eq(app, w->name))
            check_fleet_pod(w, old, new);
    if (!ip[0] || cstr_eq(ip, address_in_use(old)))
        return;
    JSON_EACH (pod, informer_items(PODS))
        if (pod != new && cstr_eq(ip, address_in_use(pod)) && !is_stale(pod, new))
            sim_fail("the pods %s and %s have the address %s", name_of(pod), name_of(new), ip);
}

/* A task, because watches of different kinds have no common order. */
static void check_cidr(void *ctx)
{
    const struct json *node = ctx, *pods = list_at("/api/v1/pods", revision_of(node));
    const char *text = json_path_cstr(node, "spec.podCIDR");
    struct net_prefix cidr;
    struct net_addr ip;
    if (net_prefix_parse(str_of(text), &cidr) < 0)
        sim_fail("%s gets the malformed CIDR %s", name_of(node), text);
    JSON_EACH (pod, pods) {
        const char *host = json_path_cstr(pod, "spec.nodeName");
        if (net_addr_parse(str_of(address_in_use(pod)), false, &ip) == 0 &&
            net_prefix_contains(&cidr, &ip) != cstr_eq(host, name_of(node)))
            sim_fail("%s gets %s while a pod on %s has %s", name_of(node), text, host,
                     address_in_use(pod));
    }
}

static void check_node(const struct json *old, const struct json *new)
{
    if (condition_is_true(old, "Ready") && !condition_is_true(new, "Ready")) {
        node_lost = true;
        disrupt_fleet();
    }
    if (!json_path(old, "spec.podCIDR") && json_path(new, "spec.podCIDR"))
        task_start(check_cidr, (void *)new);
}

/* ---- the users' objects ---- */

static void check_job(const struct json *old, const struct json *new)
{
    const long long before = json_path_i64(old, "status.succeeded", 0),
                    now = json_path_i64(new, "status.succeeded", 0);
    if (new && (now > JOB_COMPLETIONS || now < before))
        sim_fail("%s counts %lld succeeded pods, after %lld", name_of(new), now, before);
}

static void check_volume(const struct json *old, const struct json *new)
{
    const char *before = json_path_cstr(old, "spec.claimRef.uid"),
               *now = json_path_cstr(new, "spec.claimRef.uid");
    if (before[0] && now[0] && !cstr_eq(before, now))
        sim_fail("the volume %s is bound to a second claim", name_of(new));
}

static void check_quota(const struct json *old, const struct json *new)
{
    int count = 0;
    (void)old, (void)new;
    JSON_EACH (map, informer_items(CONFIG_MAPS))
        count += cstr_eq(namespace_of(map), "counted");
    if (count > CONFIG_MAP_QUOTA)
        sim_fail("%d ConfigMaps are more than the quota allows", count);
}

static void changed(enum kind kind, const struct json *old, const struct json *new,
                    int64_t revision)
{
    static void (*const checks[KINDS])(const struct json *old, const struct json *new) = {
        [PODS] = check_pod, [REPLICA_SETS] = check_surge, [NODES] = check_node,
        [JOBS] = check_job, [VOLUMES] = check_volume,     [CONFIG_MAPS] = check_quota};
    if (checks[kind])
        checks[kind](old, new);
    if (!old && !new)
        return;
    if (kind == LEASES || (kind == NODES && condition_is_true(new, "Ready") &&
                           json_equal(json_get(old, "spec"), json_get(new, "spec"))))
        is_heartbeat[revision % MAX_REVISIONS] = true;
    else
        last_written = sim_text("%s at revision %lld", name_of(new ?: old), (long long)revision);
}

void invariants_start(void)
{
    informers_start(changed);
}

void invariants_waive_fleet(void)
{
    fleet_waived = true;
}

bool invariants_node_was_lost(void)
{
    return node_lost;
}

static int64_t current_revision(void)
{
    const struct json *list;
    UNTIL(owner_get(CORE_API "/limitranges", &list));
    return revision_of(list);
}

void invariants_await_idle(void)
{
    const int64_t since_ns = sim.now_ns;
    int64_t checked = current_revision(), written_ns = sim.now_ns;
    while (sim.now_ns < written_ns + IDLE_S * SECOND) {
        const int64_t revision = current_revision();
        task_sleep(POLL_S * SECOND);
        while (checked < revision) {
            if (is_heartbeat[++checked % MAX_REVISIONS])
                continue;
            sim_trace("revision %lld is no heartbeat", (long long)checked);
            written_ns = sim.now_ns;
            if (written_ns > since_ns + IDLE_WITHIN_S * SECOND)
                sim_fail("no idle minute: revision %lld is no heartbeat; of the watched kinds, the "
                         "last write was %s",
                         (long long)checked, last_written);
        }
    }
}
