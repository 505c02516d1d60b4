/* Configuration trials that fail because of the node's pods. */
#include "tests/sim/scenarios/rollout.h"

#define STATIC_POD(arguments)                                                         \
    "config: {pods: {static_pods: [{apiVersion: v1, kind: Pod, metadata: {name: s}, " \
    "spec: {containers: [{name: main, image: \"app:1\", args: [" arguments "], "      \
    "readinessProbe: {exec: {command: [ready]}}}]}}]}}"

static const char *health_problems(void)
{
    return field("/health-report", "problems");
}

static void too_many_pods(void)
{
    pod_start("a", NODE1, "", "");
    pod_start("b", NODE1, "", "");
    const int64_t began_ns = rollout_begin_trial(NODE1, "few", "config: {pods: {max_pods: 1}}");
    rollout_expect_expiry(NODE1, began_ns, "few", ".*it runs 2, and pods.max_pods is 1; .*drain");
    rollout_apply("few", "config: {pods: {max_pods: 2}}");
    WITHIN(30, rollout_is("few", "Applied", ""));
    EXPECT(equals(field(machine_node_path(NODE1), "status.capacity.pods"), "2"));
    EXPECT(unless(container_of(NODE1, "a") && container_of(NODE1, "b") &&
                      container_of(NODE1, "a")->attempt + container_of(NODE1, "b")->attempt == 0,
                  "a pod has been restarted"));
}

static void reservation(void)
{
    pod_start("a", NODE1, "resources: {requests: {memory: 512Mi}}", "");
    EXPECT(equals(field(machine_node_path(NODE1), "status.capacity.memory"), "8Gi"));
    const int64_t began_ns =
        rollout_begin_trial(NODE1, "tight", "config: {pods: {system_reserved: {memory: 7800Mi}}}");
    WITHIN(20, matches(health_problems(), "more pods than fit"));
    rollout_expect_expiry(NODE1, began_ns, "tight", ".*they request 524288Ki of memory");
    rollout_delete("tight");
    WITHIN(20, equals(health_problems(), "[]"));
    EXPECT(equals(field(pod_path("a"), "status.phase"), "Running"));
}

static void expect_rejection(const char *key, const char *typo)
{
    const int64_t began_ns =
        rollout_begin_trial(NODE1, "typo", sim_text("config: {pods: {%s: [%s]}}", key, typo));
    rollout_expect_expiry(NODE1, began_ns, "typo",
                          sim_text(".*pods.%s would reject the pod default/b", key));
    rollout_delete("typo");
    WITHIN(20, lacks(health_problems(), "would reject"));
    EXPECT(equals(field(pod_path("b"), "status.phase"), "Running"));
}

static void rejected_pod(void)
{
    EXPECT(owner_apply("/apis/node.k8s.io/v1/runtimeclasses/it",
                       "{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: it}, "
                       "handler: crun}"));
    pod_start("b", NODE1, "",
              "runtimeClassName: it, "
              "securityContext: {sysctls: [{name: net.core.somaxconn, value: \"999\"}]}");
    expect_rejection("allowed_unsafe_sysctls", "net.cor.*");
    expect_rejection("runtime_handlers", "curn");
}

/* A change that breaks a static pod is reverted, and its removal is not. */
static void static_pod(void)
{
    rollout_apply("static", "priority: 1, " STATIC_POD(""));
    WITHIN(30, rollout_is("static", "Applied", ""));
    WITHIN(15, equals(condition(pod_path("s-node1"), "Ready"), "True"));
    const int64_t began_ns =
        rollout_begin_trial(NODE1, "broken", "priority: 2, " STATIC_POD("ready=999000"));
    rollout_expect_expiry(NODE1, began_ns, "broken", ".*default/s-node1 is not ready");
    rollout_delete("broken");
    WITHIN(20, equals(condition(pod_path("s-node1"), "Ready"), "True"));
    rollout_apply("none", "priority: 3, config: {pods: {static_pods: []}}");
    WITHIN(30, rollout_is("none", "Applied", ""));
    WITHIN(10, owner_is_gone(pod_path("s-node1")));
}

static void crash_repeatedly(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(3 * SECOND))
        if (container_of(NODE1, "shop"))
            containers_crash(container_of(NODE1, "shop"));
}

static int64_t begin_trial_that_breaks_shop(void)
{
    deployment_start("shop", 1, "", "");
    const int64_t began_ns = rollout_begin_trial(NODE1, "typo", "config: {pods: {max_pods: 99}}");
    task_start(crash_repeatedly, NULL);
    return began_ns;
}

static void workload_crashes(void)
{
    rollout_expect_expiry(NODE1, begin_trial_that_breaks_shop(), "typo",
                          "waiting for workloads: Deployment default/shop .*trial-exempt=true");
    WITHIN(5, matches(events_of("typo"), "Deployment default/shop"));
    EXPECT(equals(rollout_field(NODE1, "reason"), "WorkloadNotReady"));
    WITHIN(5, lacks(field(node_machine_path(NODE1), "spec"), "workloads"));
}

static void workload_exempted(void)
{
    begin_trial_that_breaks_shop();
    task_sleep(60 * SECOND);
    EXPECT(rollout_is("typo", "Progressing", "Deployment default/shop"));
    EXPECT(matches(field(node_machine_path(NODE1), "spec.trial.verdict.message"), "default/shop"));
    EXPECT(lacks(field(node_machine_path(NODE1), "metadata"), "trial-"));
    EXPECT(owner_patch(
        APPS_API "/deployments/shop",
        "{\"metadata\":{\"annotations\":{\"machine.keelson.dev/trial-exempt\":\"true\"}}}"));
    WITHIN(15, rollout_is("typo", "Applied", ""));
}

const struct scenario trial_pod_scenarios[] = {
    {"trial/too-many-pods", ONE_NODE, too_many_pods},
    {"trial/reservation", ONE_NODE, reservation},
    {"trial/rejected-pod", ONE_NODE, rejected_pod},
    {"trial/static-pod", ONE_NODE, static_pod},
    {"trial/workload-crashes", ONE_NODE, workload_crashes},
    {"trial/workload-exempted", ONE_NODE, workload_exempted},
    {0},
};
