/* Evictions by NoExecute taints. */
#include "tests/sim/scenarios/observe.h"

static const char *tolerates(int seconds)
{
    return sim_text("tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: %d}]",
                    seconds);
}

static const char *is_evicted(const char *name)
{
    const struct response r = owner_request("GET", pod_path(name), NULL);
    return unless(r.status == 404 || is_deleting(r.body), "the pod %s is not evicted", name);
}

static const char *is_kept(const char *name)
{
    return unless(!is_deleting(fetch(pod_path(name))), "the pod %s is evicted", name);
}

static void set_taint(bool on)
{
    EXPECT(owner_patch(machine_node_path(NODE1),
                       on ? "{\"spec\":{\"taints\":[{\"key\":\"away\",\"effect\":\"NoExecute\"}]}}"
                          : "{\"spec\":{\"taints\":null}}"));
}

/* A taint without timeAdded is tolerated for as long as the pod says now (upstream's 109226). */
static void tolerations(void)
{
    pod_start("none", NODE1, "", "");
    pod_start("short", NODE1, "", tolerates(90));
    pod_start("long", NODE1, "", tolerates(3600));
    task_sleep(30 * SECOND);
    const int64_t since_ns = sim.now_ns;
    set_taint(true);
    WITHIN(1, is_evicted("none"));
    BETWEEN(since_ns, 88, 92, is_evicted("short"));
    WITHIN(2, owner_is_gone(pod_path("short")));
    THROUGHOUT(30, is_kept("long"));
    EXPECT(owner_patch(pod_path("long"), "{\"spec\":{\"tolerations\":[{\"operator\":\"Exists\","
                                         "\"effect\":\"NoExecute\",\"tolerationSeconds\":200}]}}"));
    BETWEEN(since_ns, 198, 202, is_evicted("long"));
    WITHIN(2, owner_is_gone(pod_path("long")));
}

static void taint_removed(void)
{
    pod_start("a", NODE1, "", tolerates(60));
    set_taint(true);
    task_sleep(50 * SECOND);
    set_taint(false);
    THROUGHOUT(60, is_kept("a"));
    EXPECT(matches(events_of("a"), "Cancelling deletion"));
    set_taint(true);
    BETWEEN(sim.now_ns, 58, 62, is_evicted("a"));
}

/* Pods tolerate it for 300 seconds by default, also through a change of the leader. The object
 * stays until the node has stopped the pod. */
static void unreachable_node(void)
{
    pod_start("a", WORKER, "", "");
    isolate(WORKER, true);
    BETWEEN(sim.now_ns, 39, 58, matches(taints_of(WORKER), "unreachable:NoExecute"));
    const int64_t since_ns = sim.now_ns;
    task_sleep(100 * SECOND);
    machine_restart_service(current_leader());
    task_sleep(since_ns + 290 * SECOND - sim.now_ns);
    BETWEEN(since_ns, 297, 303, is_evicted("a"));
    EXPECT(equals(condition(pod_path("a"), "DisruptionTarget"), "True"));
    task_sleep(60 * SECOND);
    EXPECT(unless(is_deleting(fetch(pod_path("a"))) && container_of(WORKER, "a"), "it is gone"));
    isolate(WORKER, false);
    WITHIN(60, owner_is_gone(pod_path("a")));
    EXPECT(unless(!container_of(WORKER, "a"), "it still runs"));
}

const struct scenario eviction_scenarios[] = {
    {"eviction/tolerations", ONE_NODE, tolerations},
    {"eviction/taint-removed", ONE_NODE, taint_removed},
    {"eviction/unreachable", FOUR_NODES, unreachable_node},
    {0},
};
