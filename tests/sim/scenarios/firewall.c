/* Trials of `firewall:`, which need an administrator's confirmation. No packet is filtered. */
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/nodes.h"
#include "tests/sim/scenarios/rollout.h"
#include "tests/sim/scenarios/upgrading.h"

#define FIREWALL "nodeName: node1, config: {firewall: {nodes: [10.0.0.0/24]}}"
#define FOR_WORKERS(more)                                                                       \
    "nodeSelector: {matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: " \
    "[node1, node2, node3]}]}, config: {firewall: {nodes: [10.0.0.0/24]" more "}}"

/* On a new connection. Returns the status and the message. */
static const char *confirm(const struct machine *m)
{
    const char *path = node_machine_path(m);
    const char *patch =
        json_format_arena(&sim.arena, "{\"spec\":{\"configuration\":{\"confirmed\":\"%s\"}}}",
                          field(path, "spec.configuration.request"));
    struct world_api *api = world_api_open(NODE1->id, world_read(WORKSTATION, KUBECONFIG), NULL);
    const struct response r = world_request(api, "PATCH", path, patch);
    world_api_close(api);
    return sim_text("%d %s", r.status, r.message);
}

static void unconfirmed(void)
{
    const int64_t began_ns = rollout_begin_trial(NODE1, "firewall", FIREWALL);
    rollout_expect_expiry(NODE1, began_ns, "firewall", "waiting for an administrator");
    EXPECT(equals(rollout_field(NODE1, "phase"), "Reverted"));
    EXPECT(matches(owner_run("firewall confirm"),
                   "node1 reverted the change: not confirmed within 120 s"));
}

/* A control plane node's rules are not confirmed while another node is cut off, even once that is
 * no longer Ready. */
static void heartbeats(void)
{
    rollout_begin_trial(NODE1, "firewall", FIREWALL);
    WITHIN(15, matches(rollout_field(NODE1, "confirmFrom"), "10.0.0.0/24"));
    isolate(WORKER, true);
    EXPECT(matches(confirm(NODE1), "^409 this connection may be older"));
    task_sleep(11 * SECOND);
    for (int i = 0; i < 6; i++, task_sleep(10 * SECOND))
        EXPECT(matches(confirm(NODE1), "^409 waiting for a heartbeat of the node node4"));
    isolate(WORKER, false);
    EXPECT(owner_run("firewall confirm"));
    EXPECT(rollout_is("firewall", "Applied", ""));
}

/* What a worker can write about itself. */
static void report_as_confirmed(const struct machine *m, const char *name)
{
    const char *path = node_machine_path(m);
    EXPECT(owner_patch(
        sim_text("%s/status", path),
        json_format_arena(
            &sim.arena,
            "{\"status\":{\"configuration\":{\"request\":\"%s\",\"revision\":\"%s\",\"phase\":"
            "\"Confirmed\",\"sources\":[{\"name\":\"%s\",\"uid\":\"%s\",\"generation\":1}],"
            "\"effective\":[{\"key\":\"firewall\",\"source\":\"NodeConfiguration/%s\"}]}}}",
            field(path, "spec.configuration.request"), field(path, "spec.configuration.revision"),
            name, field(rollout_path(name), "metadata.uid"), name)));
}

/* Only an administrator's confirmation spares other workers theirs, and only for those rules. */
static void waiver(void)
{
    const char *waits = "waiting for an administrator";
    upgrading_begin(2);
    machine_power_off(WORKER);
    rollout_apply("firewall", FOR_WORKERS(""));
    WITHIN(5, rollout_is("firewall", "Progressing", "^changing node4"));
    report_as_confirmed(WORKER, "firewall");
    WITHIN(60, rollout_is("firewall", "Progressing", sim_text("^changing node5: %s", waits)));
    EXPECT(matches(confirm(WORKER2), "^409") ?: matches(confirm(WORKER2), "^200"));
    machine_power_on(WORKER);

    rollout_apply("later", "config: {node: {labels: {later: \"yes\"}}}");
    WITHIN(4 * 60, rollout_is("later", "Applied", ""));
    nodes_add(false);
    WITHIN(90, equals(rollout_field(WORKER3, "phase"), "Confirmed"));

    rollout_apply("firewall", FOR_WORKERS(", api: [192.0.2.0/24]"));
    WITHIN(60, rollout_is("firewall", "Progressing", sim_text("^changing node4: %s", waits)));
    EXPECT(matches(confirm(WORKER), "^409") ?: matches(confirm(WORKER), "^200"));
    WITHIN(90, rollout_is("firewall", "Applied", ""));
}

const struct scenario firewall_scenarios[] = {
    {"trial/firewall-unconfirmed", ONE_NODE, unconfirmed},
    {"trial/firewall-heartbeats", FOUR_NODES, heartbeats},
    {"trial/firewall-waiver", FOUR_NODES, waiver},
    {0},
};
