/* Configuration trials that fail because of the node: its processes, addresses or network. */
#include <signal.h>

#include "tests/sim/scenarios/rollout.h"

#define VIP_ELSEWHERE "config: {network: {virtual_ip: 198.51.100.7}}"

static void expect_max_pods(const char *expected)
{
    EACH_NODE (m)
        EXPECT(equals(rollout_effective(m, "pods.max_pods"), expected));
}

/* The supervisor reverts without the API. The rollout stops, and resumes on a retry. */
static void cut_off(void)
{
    rollout_apply("all", "config: {pods: {max_pods: 200}}");
    WITHIN(60, rollout_is("all", "Applied", ""));
    const int64_t began_ns = rollout_begin_trial(WORKER, "all", "config: {pods: {max_pods: 150}}");
    isolate(WORKER, true);
    rollout_await_deadline(WORKER, began_ns);
    isolate(WORKER, false);
    WITHIN(30,
           rollout_is("all", "Failed", "^node4 reverted the change: not confirmed within 120 s"));
    WITHIN(5, matches(events_of("node4"), "ConfigurationReverted"));
    const char *request = rollout_field(WORKER, "request");
    THROUGHOUT(30, rollout_is("all", "Failed", ""));
    expect_max_pods("200 NodeConfiguration/all");

    EXPECT(owner_patch(rollout_path("all"),
                       "{\"metadata\":{\"annotations\":{\"machine.keelson.dev/retry\":\"1\"}}}"));
    log_await(WORKER, TRIAL_BEGINS, 20);
    WITHIN(60, rollout_is("all", "Applied", ""));
    EXPECT(unless(!cstr_eq(rollout_field(WORKER, "request"), request), "there is no new request"));
    expect_max_pods("150 NodeConfiguration/all");
}

/* An edit during a trial leaves its deadline, and follows it. */
static void edited(void)
{
    const int64_t began_ns = rollout_begin_trial(WORKER, "all", "config: {pods: {max_pods: 150}}");
    isolate(WORKER, true);
    rollout_apply("all", "trialSeconds: 600, config: {pods: {max_pods: 200}}");
    rollout_await_deadline(WORKER, began_ns);
    isolate(WORKER, false);
    WITHIN(90, rollout_is("all", "Applied", ""));
    expect_max_pods("200 NodeConfiguration/all");
}

/* A change that breaks DNS for pods is reverted, and an unrelated change does not repeat it. */
static void probe_fails(void)
{
    const int64_t began_ns = rollout_begin_trial(
        WORKER, "dns",
        "config: {dns: {rewrites: [{from: kubernetes.default.svc.cluster.local, to: gone.test}]}}");
    containers_fail_probes(WORKER->id, "a pod cannot look up kubernetes.default");
    rollout_expect_expiry(WORKER, began_ns, "dns", "a pod cannot look up");
    containers_fail_probes(WORKER->id, NULL);

    const char *request = field(node_machine_path(WORKER), "spec.configuration.request");
    const char *waits =
        "^node4 is waiting for the NodeConfiguration dns, which has failed on node4";
    rollout_apply("unrelated", "nodeName: node4, config: {pods: {max_pods: 190}}");
    WITHIN(5, rollout_is("unrelated", "Progressing", waits));
    THROUGHOUT(30,
               rollout_is("unrelated", "Progressing", waits) ?: rollout_is("dns", "Failed", ""));
    EXPECT(equals(field(node_machine_path(WORKER), "spec.configuration.request"), request));
    rollout_delete("dns");
    WITHIN(20, rollout_is("unrelated", "Applied", ""));
    EACH_NODE (m)
        EXPECT(equals_number(log_count(m, TRIAL_BEGINS), m == WORKER ? 2 : 0));
    rollout_delete("unrelated");
    WITHIN(10, equals(field("/api/v1/namespaces/kube-node-lease/pods", "items"), "[]"));
    EACH_NODE (m)
        EXPECT(equals_number(log_count(m, "omits the pod network"), 0));
}

static void process_does_not_start(void)
{
    const int64_t began_ns = rollout_begin_trial(NODE1, "vip", VIP_ELSEWHERE);
    rollout_expect_expiry(NODE1, began_ns, "vip", "the process vip is starting: no subnet");
    EXPECT(equals_number(process_of(NODE1, "vip"), 0));
}

static struct machine *member_on_trial(void)
{
    EACH_MEMBER (m)
        if (log_count(m, TRIAL_BEGINS))
            return m;
    return NULL;
}

/* The worker has no such process, so it passes. A power cut ends the next node's trial. */
static void power_cut(void)
{
    rollout_apply("vip", VIP_ELSEWHERE);
    WITHIN(30, unless(member_on_trial(), "no control plane node has begun its trial"));
    struct machine *on_trial = member_on_trial();
    task_sleep((int64_t)sim_below(30 * SECOND));
    machine_power_off(on_trial);
    machine_power_on(on_trial);
    WITHIN(30, rollout_is("vip", "Failed",
                          sim_text("^%s reverted the change: the node restarted", on_trial->name)));
    EXPECT(equals(field(rollout_path("vip"), "status.updatedNodes"), "1"));
    EACH_NODE (m)
        EXPECT(equals_number(process_of(m, "vip"), 0));
    rollout_delete("vip");
}

/* The supervisor does not wait for the deadline. */
static void keeps_exiting(void)
{
    const char *before = rollout_effective(NODE1, "pods.pod_pids_limit");
    int killed = process_of(NODE1, "node");
    const int64_t began_ns =
        rollout_begin_trial(NODE1, "crash", "config: {pods: {pod_pids_limit: 999}}");
    for (int i = 0; i < 5; i++) {
        WITHIN(15, unless(process_of(NODE1, "node") > killed, "node does not start again"));
        EXPECT(equals_number(log_count(NODE1, TRIAL_FAILS), 0));
        killed = process_of(NODE1, "node");
        signal_process(NODE1, "node", SIGKILL);
    }
    BETWEEN(began_ns, 0, 30,
            rollout_is("crash", "Failed",
                       "^node1 reverted the change: the process node keeps exiting: "
                       "killed by signal 9"));
    EXPECT(equals(rollout_effective(NODE1, "pods.pod_pids_limit"), before));
    rollout_delete("crash");
}

static void missing_address(void)
{
    const int64_t began_ns = rollout_begin_trial(
        WORKER, "address", "nodeName: node4, config: {network: {node_ip: 203.0.113.1}}");
    rollout_expect_expiry(WORKER, began_ns, "address",
                          "no address of the host matches network.node_ip");
    EXPECT(unless(log_count(WORKER, "matches network.node_ip (203.0.113.1)"), "it is not logged"));
    rollout_delete("address");
    WITHIN(10, machine_is_ready(WORKER));
    EXPECT(matches(field(machine_node_path(WORKER), "status.addresses"), "^\\[[^}]*\"10.0.0.4\""));
}

const struct scenario trial_scenarios[] = {
    {"trial/cut-off", FOUR_NODES, cut_off},
    {"trial/edited", FOUR_NODES, edited},
    {"trial/probe-fails", FOUR_NODES, probe_fails},
    {"trial/process-does-not-start", ONE_NODE, process_does_not_start},
    {"trial/power-cut", FOUR_NODES, power_cut},
    {"trial/keeps-exiting", ONE_NODE, keeps_exiting},
    {"trial/missing-address", FOUR_NODES, missing_address},
    {0},
};
