/* The machine's owner, who makes the scenario's request, waits for its outcome and checks it. */
#include "tests/sim/boot/sim.h"

enum {
    SETTLE_MS = 2000,
    WATCH_MS = 75 * 1000,       /* longer than a step's limit and the watchdogs' timeouts */
    WATCH_LONG_MS = 700 * 1000, /* longer than a trial */
    RESTART_MS = 150 * 1000,
    PATIENCE_MS = 2400 * 1000, /* longer than the limit for staging a release */
};

static bool shows(const char *text)
{
    return text && strstr(machine.screen, text);
}

/* PID 1 must end a trial and a shutdown by itself. */
static bool may_restart(void)
{
    return !machine.on_trial && !machine.shutdown_ms &&
           (machine.needs_restart ||
            (world.fault && (shows(scenario->gives_up[0]) || shows(scenario->gives_up[1]) ||
                             shows(scenario->gives_up[2]))));
}

static int64_t wait_for_outcome(void)
{
    const int64_t waited_ms = now_ms() - machine.booted_ms;
    machine.finished_ms = 0;
    if (waited_ms >= RESTART_MS && may_restart()) {
        trace("the owner resets the machine");
        power_cycle(FAULT_POWER_CUT);
    }
    if (waited_ms >= PATIENCE_MS) {
        trace("the screen: %s", strchrnul(machine.screen, '\n'));
        fail("the machine does not finish, and does not restart");
    }
    return machine.booted_ms + PATIENCE_MS;
}

int64_t owner_turn(void)
{
    const bool settled = machine.ready_ms && now_ms() >= machine.ready_ms + SETTLE_MS;
    if (world.stage == RUNNING && scenario->request && !world.requests && settled) {
        world.counting = !scenario->from_trial;
        scenario->request();
    }
    if (machine.needs_restart || !(world.stage == PREPARING ? settled : scenario->finished()))
        return wait_for_outcome();
    machine.finished_ms = machine.finished_ms ?: now_ms();
    const int64_t end_ms = machine.finished_ms + (world.stage != RUNNING ? SETTLE_MS
                                                  : world.fault          ? WATCH_MS
                                                                         : WATCH_LONG_MS);
    if (now_ms() < end_ms)
        return end_ms;
    if (world.stage != PREPARING) {
        scenario->check();
        check_arguments();
    }
    world.counting = false;
    world.stage = quick && world.fault ? DONE : world.stage + 1;
    power_cycle(FAULT_NONE);
}
