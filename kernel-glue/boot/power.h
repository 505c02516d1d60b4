/*
 * The end: all other processes stopped, and the machine powered off or restarted.
 *
 * A process that uses a dead storage server cannot be killed, so nothing here waits for one without
 * limit. A wait is extended while the kernel's unwritten data shrinks, up to POWER_WAIT_MAX_MS.
 */
#ifndef KERNEL_GLUE_BOOT_POWER_H
#define KERNEL_GLUE_BOOT_POWER_H

#include <stdbool.h>

enum { POWER_WAIT_MAX_MS = 5 * 60 * 1000 };

struct power_watchdog { /* fed during every wait */
    void (*feed)(void *ctx);
    void *ctx;
};

/* What the kernel runs when a hypervisor or a critical temperature asks it to (kernel/reboot.c). */
#define POWER_OFF_PROGRAM    "/sbin/poweroff"
#define POWER_REBOOT_PROGRAM "/sbin/reboot"

/* For process 1: blocks SIGTERM and SIGINT, links those two programs to /init, and makes
 * Ctrl-Alt-Del a SIGINT. */
void power_catch_requests(void);
/* Every process but this one: SIGTERM, at most grace_ms, SIGKILL. False: some have not exited. */
bool power_end_processes(int grace_ms, struct power_watchdog watchdog);
/* Runs `step` in a child. False: it has written nothing for patience_ms, and is left behind. */
bool power_run_step(void (*step)(void), int patience_ms, struct power_watchdog watchdog);
/* Does not return as process 1. A machine without a way to power itself off (a microvm without
 * ACPI) is started again instead: its hypervisor ends it then. */
void power_off(bool restart);

#endif
