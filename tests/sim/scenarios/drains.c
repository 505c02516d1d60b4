/* The Eviction API with a PodDisruptionBudget. pods.h checks that enough pods of `web` serve. */
#include "tests/sim/cluster/workloads.h"
#include "tests/sim/scenarios/observe.h"

#define BUDGET "/apis/policy/v1/namespaces/default/poddisruptionbudgets/web"
#define SLOW   "args: [ready=20000], readinessProbe: {exec: {command: [ready]}, periodSeconds: 2}"

static void create_budget(int min_available)
{
    EXPECT(owner_apply(
        BUDGET, sim_text("apiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: web}\n"
                         "spec: {minAvailable: %d, selector: {matchLabels: {app: web}}}",
                         min_available)));
}

/* Each eviction waits until the previous pod's replacement is ready. */
static void paced_by_budget(void)
{
    deployment_start("web", WEB_REPLICAS, SLOW, "");
    create_budget(WEB_MIN_AVAILABLE);
    WITHIN(2, equals(field(BUDGET, "status.disruptionsAllowed"), "1"));
    int min_s = 0;
    JSON_EACH (pod, json_get(fetch(CORE_API "/pods"), "items")) {
        if (min_s)
            EXPECT(matches(workloads_evict(pod), ": 429 .*disruption budget"));
        BETWEEN(sim.now_ns, min_s, min_s + 7, workloads_evict(pod));
        min_s = 20;
    }
    WITHIN(27, equals(field(BUDGET, "status.disruptionsAllowed"), "1"));
}

/* A budget that can never allow an eviction says so, and lets it pass once there are more pods. */
static void blocked_for_ever(void)
{
    deployment_start("web", WEB_REPLICAS, SLOW, "");
    create_budget(WEB_REPLICAS);
    const struct json *pod = json_first(json_get(fetch(CORE_API "/pods"), "items"));
    WITHIN(5, matches(events_of("web"), "DrainBlocked .*lower spec.minAvailable"));
    THROUGHOUT(200, matches(workloads_evict(pod), ": 429 "));
    EXPECT(owner_patch(APPS_API "/deployments/web", "{\"spec\":{\"replicas\":4}}"));
    BETWEEN(sim.now_ns, 20, 27, workloads_evict(pod));
}

/* An evicted pod that ignores SIGTERM gets the default grace period, and no more. */
static void grace_period(void)
{
    pod_start("deaf", NODE1, "args: [stop=999000]", "");
    const int64_t since_ns = sim.now_ns;
    EXPECT(workloads_evict(fetch(pod_path("deaf"))));
    WITHIN(1, unless(container_of(NODE1, "deaf")->stopping, "it has had no SIGTERM"));
    BETWEEN(since_ns, 29, 32, unless(!container_of(NODE1, "deaf"), "it still runs"));
    WITHIN(2, owner_is_gone(pod_path("deaf")));
}

const struct scenario drain_scenarios[] = {
    {"drain/paced-by-budget", ONE_NODE, paced_by_budget},
    {"drain/blocked-for-ever", ONE_NODE, blocked_for_ever},
    {"drain/grace-period", ONE_NODE, grace_period},
    {0},
};
