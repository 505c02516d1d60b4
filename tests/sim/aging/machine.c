/* Linux hosts that start `keelson run` when they boot. Only the workers run a kubelet. */
#include <stdio.h>

#include "aging.h"
#include "tests/sim/runtime/host/containers.h"

#define CONFIG_FILE "/etc/keelson.yaml"

struct machine machines[MACHINES];

static void exited(int host, const char *name, int status)
{
    if (status != 0)
        sim_fail("%s: %s has exited with status %d", machines[host].name, name, status);
}

void machines_init(const char *program)
{
    world_init(
        &(struct world_options){.program = program, .call = containers_call, .exited = exited});
    for (int i = 0; i < MACHINES; i++)
        machines[i].host = i;
}

void machine_install(struct machine *m, const char *token)
{
    const bool plane = m->host < PLANES;
    const char *endpoints = "", *join = "";
    snprintf(m->name, sizeof m->name, "%s%d-%u", plane ? "plane" : "worker", m->host,
             ++m->incarnation);
    for (int i = 0; i < PLANES; i++)
        if (i != m->host)
            endpoints = sim_text("%s, '10.0.0.%d:%d'", endpoints, i + 1, API_PORT);
    if (token)
        join = sim_text("join: {endpoints: [%s], token: '%s', role: %s}\n", endpoints + 1, token,
                        plane ? "control-plane" : "worker");
    world_remove(m->host, DATA_DIR);
    containers_wipe(m->host);
    world_write(m->host, CONFIG_FILE,
                str_of(sim_text("name: %s\ndisable: [dns]\n%s", m->name, join)));
}

void machine_power(struct machine *m, bool on)
{
    sim_trace("%s: power %s", m->name, on ? "on" : "off");
    m->on = on;
    m->key_made_s = 0;
    m->resumed_s = now_s();
    world_power(m->host, on);
    if (!on)
        containers_power_off(m->host);
    else if (m->host < PLANES)
        world_start(m->host,
                    ARGV("keelson", "run", "--data", DATA_DIR, "--config", CONFIG_FILE, "--role",
                         "control", "--listen", "0.0.0.0:6443", "--peer-listen", "0.0.0.0:2380"));
    else
        world_start(m->host, ARGV("keelson", "run", "--data", DATA_DIR, "--config", CONFIG_FILE));
}

struct machine *any_plane(void)
{
    size_t i = prng_below(&sim.entropy, PLANES);
    while (!machines[i].on)
        i = (i + 1) % PLANES;
    return &machines[i];
}

int64_t now_s(void)
{
    return START_S + sim.now_ns / SECOND;
}

void skip(int64_t seconds)
{
    world_skip(seconds * SECOND);
    for (int i = 0; i < MACHINES; i++)
        machines[i].resumed_s = now_s();
    task_sleep(100 * MS);
}
