/* The maintenance lock: one node is out of service at a time, and none holds the lock for ever. */
#include "tests/sim/scenarios/rollout.h"

#define LOCK "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/keelson-maintenance"

static const char *lock_holder(void)
{
    const struct response r = owner_request("GET", LOCK, NULL);
    return json_path_cstr(r.body, "spec.holderIdentity");
}

static int trials_running(void)
{
    int count = 0;
    JSON_EACH (m, json_get(fetch(MACHINE_API "/nodemachines"), "items")) {
        const char *phase = json_path_cstr(m, "status.configuration.phase");
        count += cstr_eq(phase, "Applying") || cstr_eq(phase, "Trial");
    }
    return count;
}

/* Control plane nodes restart one at a time, and the leader hands over first. */
static void one_at_a_time(void)
{
    const int64_t since_ns = sim.now_ns;
    int handovers = 0, max_trials = 0;
    rollout_apply("control", "config: {store: {quota: 600Mi}}");
    while (rollout_is("control", "Applied", "")) {
        const int trials = trials_running();
        max_trials = trials > max_trials ? trials : max_trials;
        EXPECT(unless(sim.now_ns < since_ns + 60 * SECOND, "the rollout does not end"));
        task_sleep(200 * MS);
    }
    EXPECT(equals_number(max_trials, 1));
    EACH_MEMBER (m) {
        handovers += log_count(m, "handing over leadership");
        EXPECT(equals_number(log_count(m, "has taken over as leader"), 0));
    }
    EXPECT(unless(handovers, "no leader has handed over"));
    WITHIN(5, equals(lock_holder(), ""));
}

/* An appliance that is off never takes up its reboot. The request blocks a rollout for 5 minutes.
 */
static void request_expires(void)
{
    machine_power_off(WORKER);
    EXPECT(owner_patch(sim_text("%s/status", node_machine_path(WORKER)),
                       "{\"status\":{\"appliance\":true}}"));
    const char *reboot = sim_text("%s/reboot", node_machine_path(WORKER));
    EXPECT(owner_failure(reboot, owner_request("POST", reboot, "{}")));
    const int64_t since_ns = sim.now_ns;
    WITHIN(2, matches(lock_holder(), "^node4 \\(reboot\\)"));
    rollout_apply("pods", "nodeName: node2, config: {pods: {max_pods: 99}}");
    WITHIN(5, rollout_is("pods", "Progressing", "node2 is waiting: .*held by node4"));
    log_await(NODE2, TRIAL_BEGINS, 320);
    EXPECT(has_taken(since_ns, 299, 320));
    WITHIN(15, rollout_is("pods", "Applied", "") ?: equals(lock_holder(), ""));
}

/* A node that dies on trial gives up the lock 120 seconds after the trial's deadline. */
static void holder_dies(void)
{
    const int64_t began_ns =
        rollout_begin_trial(WORKER, "first", "nodeName: node4, config: {pods: {max_pods: 98}}");
    machine_power_off(WORKER);
    WITHIN(2, matches(lock_holder(), "^node4 \\(configuration change\\)"));
    rollout_apply("second", "nodeName: node2, config: {pods: {max_pods: 99}}");
    log_await(NODE2, TRIAL_BEGINS, TRIAL_S + 140);
    BETWEEN(began_ns, TRIAL_S + 115, TRIAL_S + 140, rollout_is("first", "Failed", "^node4 "));
    WITHIN(15, rollout_is("second", "Applied", "") ?: equals(lock_holder(), ""));
}

const struct scenario maintenance_scenarios[] = {
    {"maintenance/one-at-a-time", FOUR_NODES, one_at_a_time},
    {"maintenance/request-expires", FOUR_NODES, request_expires},
    {"maintenance/holder-dies", FOUR_NODES, holder_dies},
    {0},
};
