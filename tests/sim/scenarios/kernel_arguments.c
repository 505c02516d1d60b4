/* The drain before a node reboots for the kernel arguments of a NodeConfiguration. */
#include <signal.h>

#include "lib/codec/condition.h"
#include "tests/sim/scenarios/rollout.h"
#include "tests/sim/scenarios/upgrading.h"

#define FOR_WORKERS(argument)                                                                \
    "nodeSelector: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: " \
    "[node4, node5]}]}, config: {kernel: {arguments: [" argument "]}}"
#define SLOW    "args: [ready=40000], readinessProbe: {exec: {command: [ready]}, periodSeconds: 2}"
#define BLOCKED "cannot evict pod default/db yet.*keep-db needs 1 h"

enum { DRAIN_LIMIT_S = 3600 };

static int ready_pods(void)
{
    int count = 0;
    JSON_EACH (pod, json_get(fetch(CORE_API "/pods"), "items"))
        count += !is_deleting(pod) && condition_is_true(pod, "Ready");
    return count;
}

/* Every node reboots, also the leader, and each has more pods than may go at once. */
static void budget_holds(void)
{
    deployment_start("slow", 8, SLOW, "");
    upgrading_protect("slow", 8 - 1, 8);
    rollout_apply("it", "trialSeconds: 300, config: {kernel: {arguments: [nosmt]}}");
    const int64_t since_ns = sim.now_ns;
    for (; rollout_is("it", "Applied", ""); task_sleep(SECOND)) {
        EXPECT(unless(ready_pods() >= 8 - 1, "fewer pods are ready than the budget requires"));
        EXPECT(has_taken(since_ns, 0, 4 * (4 * 45 + NODE_S)));
    }
    EACH_NODE (m)
        EXPECT(equals(slots_arguments(m), "nosmt"));
    WITHIN(2, upgrading_cordoned(""));
}

static void begin_blocked_drain(void)
{
    upgrading_begin(1);
    upgrading_start_pod("db", NODE2, "Set", "", "");
    upgrading_protect("db", 1, 1);
    rollout_apply("it", "nodeName: node2, config: {kernel: {arguments: [nosmt]}}");
    WITHIN(60, rollout_is("it", "Progressing", "^changing node2: draining.*" BLOCKED));
    EXPECT(upgrading_cordoned("node2"));
}

/* It outlasts restarts of the node's processes and of the leader, is reported, and ends. */
static void blocked(void)
{
    begin_blocked_drain();
    machine_restart_service(NODE2);
    signal_process(current_leader(), "control", SIGKILL);
    WITHIN(400, matches(events_of("node2"), "DrainBlocked [^\n]*" BLOCKED));
    EXPECT(rollout_is("it", "Progressing", BLOCKED) ?: upgrading_cordoned("node2"));
    task_sleep((DRAIN_LIMIT_S - 400) * SECOND);
    WITHIN(400 + TRIAL_S, rollout_is("it", "Failed", BLOCKED ".*drain the node"));
    WITHIN(2, upgrading_cordoned(""));
    EXPECT(equals(slots_arguments(NODE2), "") ?: equals_number(ready_pods(), 1));
}

static void withdrawn(void)
{
    begin_blocked_drain();
    rollout_delete("it");
    WITHIN(2, upgrading_cordoned(""));
    EXPECT(equals(slots_arguments(NODE2), "") ?: equals_number(ready_pods(), 1));
}

static void only_node(void)
{
    upgrading_start_pod("db", NODE1, "Set", "", "");
    upgrading_protect("db", 1, 1);
    rollout_apply("it", "config: {kernel: {arguments: [nosmt]}}");
    WITHIN(60, upgrading_cordoned("") ?: equals(rollout_field(NODE1, "reason"), "Rebooting"));
    WITHIN(NODE_S, equals(slots_arguments(NODE1), "nosmt"));
    WITHIN(NODE_S, rollout_is("it", "Applied", ""));
}

/* The pod passes node4's trial on node5, and fails once node5's drain has moved it back. */
static void stranded_pod(void)
{
    upgrading_begin(2);
    upgrading_start_fragile();
    rollout_apply("it", FOR_WORKERS(BREAKING_ARGUMENT));
    WITHIN(3 * NODE_S + TRIAL_S, rollout_is("it", "Failed", "^node5 reverted.*default/fragile"));
    WITHIN(30, upgrading_fragile_is_on(WORKER2));
    WITHIN(15,
           upgrading_cordoned("") ?: equals(field(node_machine_path(WORKER2), "spec.trial"), ""));
}

const struct scenario kernel_argument_scenarios[] = {
    {"arguments/budget-holds", FOUR_NODES, budget_holds},
    {"arguments/blocked", ONE_NODE, blocked},
    {"arguments/withdrawn", ONE_NODE, withdrawn},
    {"arguments/only-node", ONE_NODE, only_node},
    {"arguments/stranded-pod", FOUR_NODES, stranded_pod},
    {0},
};
