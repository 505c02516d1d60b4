/* See power.h. A request that fails is not repeated: it may have been stored all the same. */
#include "tests/sim/cluster/power.h"

#include "kube/machine_api/machine_power.h"
#include "tests/sim/cluster/slots.h"

enum { LONGEST_FAULT_S = 70, MAX_APART_MS = 60 * 1000 };

static bool switching; /* a lock */
static bool requesting;

void power_expect(struct machine *m)
{
    m->may_go_down = m->disrupted = true;
}

bool power_is_requesting(void)
{
    return requesting;
}

static void request(int server, const char *words)
{
    requesting = true;
    const char *reason = owner_run_at(server, sim_text("%s --yes --no-wait", words), NULL);
    requesting = false;
    if (reason && strstr(reason, "/recover"))
        sim_fail("the error offers a recovery that loses writes: %s", reason);
}

/* Until each machine has gone down, or has had all its time for that. */
static void await_machines(void)
{
    const int64_t until_ns = sim.now_ns + POWER_SHUTDOWN_TTL_MS * MS +
                             (2 * POWER_DEADLINE_MIN_S + LONGEST_FAULT_S) * SECOND;
    EACH_MACHINE (m)
        while (m->may_go_down && !m->switched_off && sim.now_ns < until_ns)
            task_sleep(SECOND);
}

static void switch_on(void)
{
    const uint64_t first = sim_below(MACHINES), step = sim_below(2) ? 1 : MACHINES - 1;
    await_machines();
    EACH_MACHINE (m)
        m->may_go_down = false;
    for (uint64_t i = 0; i < MACHINES; i++) {
        struct machine *m = &machines[(first + i * step) % MACHINES];
        if (m->switched_off)
            owner_pause(MAX_APART_MS);
        slots_switch_on(m);
    }
}

void power_reboot(void)
{
    struct machine *m = &machines[sim_below(MACHINES)];
    owner_lock(&switching);
    while (!m->joined)
        m = &machines[sim_below(MACHINES)];
    power_expect(m);
    request(owner_server(), sim_text("reboot %s --force", m->name));
    await_machines();
    m->may_go_down = false;
    switching = false;
}

void power_shut_down_each(void)
{
    owner_lock(&switching);
    for (int control = 0; control <= 1; control++)
        EACH_NODE (m) {
            if (m->control != control)
                continue;
            power_expect(m);
            request(control ? m->id : owner_server(), sim_text("shutdown %s --force", m->name));
            owner_pause(30000);
        }
    switch_on();
    switching = false;
}

void power_shut_down_cluster(void)
{
    owner_lock(&switching);
    EACH_MACHINE (m)
        if (m->installed || m->busy)
            power_expect(m);
    request(owner_server(), "shutdown --all --force");
    switch_on();
    switching = false;
}
