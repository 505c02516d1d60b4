/* Graceful node shutdown. */
#include <signal.h>

#include "tests/sim/scenarios/observe.h"

#define STAGES                                              \
    "shutdown_grace_period_by_pod_priority: ["              \
    "{priority: 1000, shutdown_grace_period_seconds: 15}, " \
    "{priority: 100, shutdown_grace_period_seconds: 100}, " \
    "{priority: 0, shutdown_grace_period_seconds: 100}]"
#define STATIC_POD                                                              \
    "static_pods: [{apiVersion: v1, kind: Pod, metadata: {name: agent}, spec: " \
    "{restartPolicy: OnFailure, containers: [{name: main, image: \"app:1\"}]}}]"

static void start_with_priority(const char *name, int priority, int stop_s)
{
    EXPECT(owner_apply(sim_text("/apis/scheduling.k8s.io/v1/priorityclasses/%s", name),
                       sim_text("{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, "
                                "metadata: {name: %s}, value: %d}",
                                name, priority)));
    pod_start(name, WORKER, sim_text("args: [stop=%d000]", stop_s),
              sim_text("priorityClassName: %s, terminationGracePeriodSeconds: 1000", name));
}

static const char *is_signalled(const char *pod)
{
    const struct fake_container *c = container_of(WORKER, pod);
    return unless(!c || c->stopping, "the pod %s has had no signal", pod);
}

static void expect_terminated(const char *pod)
{
    EXPECT(equals(field(pod_path(pod), "status.phase"), "Failed"));
    EXPECT(equals(field(pod_path(pod), "status.reason"), "Terminated"));
    EXPECT(matches(field(pod_path(pod), "status.conditions"), "TerminationByKubelet"));
}

/* A stage ends with its pods or its time. The node admits no new pod, and its static pod returns.
 */
static void by_priority(void)
{
    restart_with_config(WORKER, "pods: {" STAGES ", " STATIC_POD "}");
    start_with_priority("low", 0, 40);
    start_with_priority("middle", 500, 10);
    start_with_priority("deaf", 2000, 999);
    const int64_t since_ns = sim.now_ns;
    WORKER->installed = false;
    world_signal(WORKER->service, SIGPWR);
    WITHIN(2, is_signalled("low"));
    WITHIN(2, matches(field(machine_node_path(WORKER), "status"), "node is shutting down"));
    pod_create("new", WORKER, "", "");
    WITHIN(2, equals(field(pod_path("new"), "status.reason"), "NodeShutdown"));
    BETWEEN(since_ns, 40, 44, is_signalled("middle"));
    BETWEEN(since_ns, 50, 56, is_signalled("deaf"));
    BETWEEN(since_ns, 65, 72, unless(!container_of(WORKER, "deaf"), "it still runs"));
    WITHIN(5, unless(!world_running(WORKER->service), "the service still runs"));
    expect_terminated("low");
    expect_terminated("middle");
    expect_terminated("deaf");
    EXPECT(unless(!container_of(WORKER, ""), "a pod still runs"));

    machine_power_off(WORKER);
    WORKER->installed = true;
    machine_power_on(WORKER);
    WITHIN(20, unless(container_of(WORKER, "agent"), "the static pod does not run")
                   ?: equals(condition(pod_path("agent-node4"), "Ready"), "True"));
}

const struct scenario shutdown_scenarios[] = {
    {"eviction/shutdown", FOUR_NODES, by_priority},
    {0},
};
