/* Trials of `firewall:`, which need an administrator's confirmation. No packet is filtered. */
#include "lib/codec/json_format.h"
#include "tests/sim/scenarios/rollout.h"

#define FIREWALL "nodeName: node1, config: {firewall: {nodes: [10.0.0.0/24]}}"

/* On a new connection. Returns the status and the message. */
static const char *confirm(const struct machine *m)
{
    const char *path = node_machine_path(m);
    const char *patch =
        json_format_arena(&sim.arena, "{\"spec\":{\"configuration\":{\"confirmed\":\"%s\"}}}",
                          field(path, "spec.configuration.request"));
    struct world_api *api = world_api_open(m->id, world_read(WORKSTATION, KUBECONFIG), NULL);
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

const struct scenario firewall_scenarios[] = {
    {"trial/firewall-unconfirmed", ONE_NODE, unconfirmed},
    {"trial/firewall-heartbeats", FOUR_NODES, heartbeats},
    {0},
};
