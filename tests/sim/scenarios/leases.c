/* Leases of nodes. */
#include "codec/condition.h"
#include "tests/sim/scenarios/expect.h"

static const char *ready_is(const struct machine *m, const char *status)
{
    const struct json *node;
    return owner_get(machine_node_path(m), &node)
               ?: equals(json_path_cstr(condition_find(node, "Ready"), "status"), status);
}

/* The Lease is renewed every 10 seconds, and is good for 50. */
static void not_ready(void)
{
    machine_power_off(WORKER);
    BETWEEN(sim.now_ns, 39, 57, ready_is(WORKER, "Unknown"));
    machine_power_on(WORKER);
    WITHIN(15, machines_converged());
}

const struct scenario lease_scenarios[] = {
    {"lease/not-ready", FOUR_NODES, not_ready},
    {0},
};
