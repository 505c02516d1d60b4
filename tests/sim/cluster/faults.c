/* See faults.h. */
#include "tests/sim/cluster/faults.h"

#include <signal.h>

#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/pods.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/round.h"

enum { MAX_DELAY_S = 30, MAX_LOG_LINES = 32, NOTICE_S = 120 };

static struct machine *draw_node(void)
{
    for (;;) {
        struct machine *m = &machines[sim_below(MACHINES)];
        if (m->joined)
            return m;
    }
}

/* Often one on which an operation works. */
static struct machine *draw_victim(void)
{
    struct machine *victim = draw_node();
    uint64_t candidates = 1;
    EACH_MACHINE (m)
        if (m->busy && sim_below(candidates += 2) < 2)
            victim = m;
    return victim;
}

/* The steps of a procedure take milliseconds and are seconds apart, so a drawn time seldom falls
 * between two. The logs show when a machine takes steps. */
static struct machine *await_log_line(void)
{
    const struct machine *bystander = draw_node();
    const int64_t deadline_ns = sim.now_ns + 2 * MAX_DELAY_S * SECOND;
    int64_t left = 1 + (int64_t)sim_below(MAX_LOG_LINES >> sim_below(3));
    while (sim.now_ns < deadline_ns && round_is_operating()) {
        EACH_MACHINE (m)
            m->log_lines = 0;
        task_sleep(5 * MS);
        EACH_MACHINE (m)
            if ((m->busy || m == bystander) && (left -= m->log_lines) <= 0)
                return m;
    }
    return draw_victim();
}

static struct machine *await_time(void)
{
    const int64_t due_ns = sim.now_ns + owner_draw_delay_ns(MAX_DELAY_S * 1000);
    while (sim.now_ns < due_ns && round_is_operating())
        task_sleep(5 * MS);
    return draw_victim();
}

static struct machine *await_moment(void)
{
    round_start_operations();
    struct machine *m = sim_below(2) ? await_log_line() : await_time();
    owner_pause(200);
    sim_trace("fault: at node%d", m->id + 1);
    return m;
}

static void last_a_while(void)
{
    static const int seconds[] = {1, 3, 8, 15, 25, 70};
    task_sleep(DRAW(seconds) * SECOND);
    sim_trace("fault: healed");
}

static int draw_process(const struct machine *m)
{
    static const char *const roles[] = {"control", "control", "keys", "front", "node",
                                        "node",    "runtime", "dns",  "init"};
    const char *role = DRAW(roles);
    const int pid = world_find(m->id, sim_text("keelson: %s", role));
    sim_trace("fault: of the process %s", pid ? role : "init");
    return pid ?: m->service;
}

void fault_kill(void)
{
    for (uint64_t left = 1 + sim_below(3); left; left--) {
        struct machine *m = await_moment();
        m->killed = true;
        world_signal(draw_process(m), SIGKILL);
        if (sim_below(4) == 0)
            pods_crash_one(m->id);
    }
}

void fault_power_cut(void)
{
    const struct machine *victim = await_moment();
    const bool all = sim_below(4) == 0;
    EACH_MACHINE (m)
        if (all || m == victim)
            machine_power_off(m);
    last_a_while();
    EACH_MACHINE (m)
        if (all || m == victim) {
            machine_power_on(m);
            owner_pause(3000);
        }
}

void fault_stall(void)
{
    enum { MACHINE, PROCESS, DISK, KINDS };
    struct machine *m = await_moment();
    const uint64_t kind = sim_below(KINDS);
    m->killed = true; /* by the supervisor, if it takes a process to be stuck */
    if (kind == MACHINE) {
        world_stall(m->id, true);
        last_a_while();
        world_stall(m->id, false);
    } else if (kind == PROCESS) {
        const int pid = draw_process(m);
        world_signal(pid, SIGSTOP);
        last_a_while();
        world_signal(pid, SIGCONT);
    } else {
        sim_trace("fault: of the disk");
        world_disk_delay(m->id, 2 * SECOND);
        last_a_while();
        world_disk_delay(m->id, 0);
    }
}

void fault_partition(void)
{
    enum { INBOUND = 1, OUTBOUND = 2 };
    const struct machine *victim = await_moment(), *peer = draw_node();
    const uint64_t directions = 1 + sim_below(INBOUND | OUTBOUND);
    const bool all = peer == victim || sim_below(2);
    EACH_MACHINE (m)
        if (m != victim && (all || m == peer)) {
            world_cut(m->id, victim->id, directions & INBOUND);
            world_cut(victim->id, m->id, directions & OUTBOUND);
        }
    last_a_while();
    EACH_MACHINE (m) {
        world_cut(m->id, victim->id, false);
        world_cut(victim->id, m->id, false);
    }
}

void fault_full_disk(void)
{
    struct machine *m = await_moment();
    m->disrupted = m->disk_full = true;
    world_disk_full(m->id, true);
    last_a_while();
    world_disk_full(m->id, false);
}

void fault_broken_disk(void)
{
    const struct machine *m = await_moment();
    for (int i = 0; i < MACHINES && !replicas_are_used(m->id); i++)
        m = draw_node();
    replicas_break_disk(m->id, true);
    last_a_while();
    replicas_break_disk(m->id, false);
}

void fault_clock_step(void)
{
    static const int steps_s[] = {-7200, -90, -2, 2, 90, 7200};
    const struct machine *m = await_moment();
    const int step_s = DRAW(steps_s);
    sim_trace("fault: the clock steps by %d seconds", step_s);
    world_clock_error(m->id, step_s * SECOND);
    last_a_while();
    world_clock_error(m->id, 0);
}

/* If it was one of two members, the report has only the API's failed checks. */
static void await_report(const struct machine *m)
{
    for (const int64_t since_ns = sim.now_ns;; task_sleep(10 * SECOND)) {
        const char *report = owner_run("health");
        const char *problem = report ? strstr(report, "Problem:") ?: strstr(report, "[-]") : NULL;
        if (problem && strstr(problem, m->name))
            return;
        if (sim.now_ns - since_ns > NOTICE_S * SECOND)
            sim_fail("keelson health does not report that %s is off", m->name);
    }
}

void fault_node_off(void)
{
    struct machine *m = draw_node();
    machine_power_off(m);
    if (sim_below(2))
        await_report(m);
    /* Sometimes for longer than pods tolerate an unreachable node. */
    const int64_t deadline_ns = sim.now_ns + (sim_below(4) ? 120 : 400) * SECOND;
    round_start_operations();
    while (round_is_operating() && sim.now_ns < deadline_ns)
        task_sleep(100 * MS);
    machine_power_on(m);
}
