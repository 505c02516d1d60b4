/*
 * The power region. Every state has a time limit, and no failure stops the sequence.
 *
 *   ON --> STOPPING_PODS --> STOPPING_PROCESSES --> KILLING --> UNMOUNTING_VOLUMES
 *    `--a disk error------------^                                      v
 *                                     OFF <-- RELEASING_ISCSI <-- UNMOUNTING_STATE
 *
 * A second press of the button ends STOPPING_PODS at once. A repeated signal does not, because
 * hypervisors retry. It can turn a restart into a power-off, but not the reverse.
 */
#include "machine/boot/boot_int.h"

/* Some watchdogs survive a reset, so this must also cover a server's firmware and the next boot. */
enum { REBOOT_WATCHDOG_S = 600 };

static void announce(struct boot *b, bool restart)
{
    b->restart = restart;
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: %s", restart ? "restarting" : "powering off");
}

static void stop_pods(struct boot *b, bool planned)
{
    boot_act(b, BOOT_ACTION_STOP_PODS)->planned = planned;
    boot_enter(b, BOOT_POWER_STOPPING_PODS);
}

static void stop_processes(struct boot *b)
{
    boot_act(b, BOOT_ACTION_STOP_PROCESSES);
    boot_enter(b, BOOT_POWER_STOPPING_PROCESSES);
}

void boot_power_shut_down(struct boot *b, bool restart)
{
    if (b->states[REGION_POWER] != BOOT_POWER_ON)
        return;
    announce(b, restart);
    stop_pods(b, true);
}

void boot_power_requested(struct boot *b, const struct boot_event *e)
{
    boot_power_shut_down(b, e->restart);
}

void boot_power_signal(struct boot *b, const struct boot_event *e)
{
    if (b->states[REGION_POWER] == BOOT_POWER_ON) {
        announce(b, e->restart);
        stop_pods(b, false);
    } else if (b->restart && !e->restart) {
        announce(b, false);
    }
}

void boot_power_button(struct boot *b, const struct boot_event *e)
{
    (void)e;
    announce(b, false);
    if (b->states[REGION_POWER] == BOOT_POWER_ON)
        stop_pods(b, false);
    else if (b->states[REGION_POWER] == BOOT_POWER_STOPPING_PODS)
        stop_processes(b);
}

/* The file system is read-only by now, and can be repaired only while it is not mounted. */
void boot_power_disk_error(struct boot *b, const struct boot_event *e)
{
    (void)e;
    if (b->states[REGION_POWER] >= BOOT_POWER_STOPPING_PROCESSES)
        return;
    boot_act_text(b, BOOT_ACTION_PRINT,
                  "Keelson: the state partition has errors: restarting to repair it");
    b->restart = true;
    stop_processes(b);
}

void boot_power_pods_stopped(struct boot *b, const struct boot_event *e)
{
    (void)e;
    if (b->states[REGION_POWER] == BOOT_POWER_STOPPING_PODS)
        boot_enter(b, BOOT_POWER_STOPPING_PROCESSES);
}

void boot_power_processes_stopped(struct boot *b, const struct boot_event *e)
{
    (void)e;
    if (b->states[REGION_POWER] == BOOT_POWER_ON) /* the executor has failed */
        announce(b, true);
    boot_trial_input(b, TRIAL_INPUT_STOPPED);
    boot_enter(b, BOOT_POWER_KILLING);
}

struct boot_next boot_power_killed(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_WARN, "some processes are stuck in the kernel");
    return boot_go(BOOT_POWER_UNMOUNTING_VOLUMES);
}

struct boot_next boot_power_volumes_unmounted(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_ERR,
                 "a storage server or disk does not respond: data that was not yet written to it "
                 "is lost");
    return boot_go(BOOT_POWER_UNMOUNTING_STATE);
}

struct boot_next boot_power_state_unmounted(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_ERR,
                 "the state partition does not respond: its journal is replayed at the next boot");
    return boot_go(BOOT_POWER_RELEASING_ISCSI);
}

/* A driver can hang in reboot(), so the watchdogs stay armed. In a power-off, they could start the
 * machine again. */
struct boot_next boot_power_iscsi_released(struct boot *b, const struct boot_result *r)
{
    (void)r;
    if (b->restart)
        boot_act(b, BOOT_ACTION_EXTEND_WATCHDOGS)->seconds = REBOOT_WATCHDOG_S;
    else
        boot_act(b, BOOT_ACTION_DISARM_WATCHDOGS);
    boot_act(b, b->restart ? BOOT_ACTION_REBOOT : BOOT_ACTION_POWER_OFF);
    return boot_go(BOOT_POWER_OFF);
}
