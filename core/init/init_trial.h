/*
 * PID 1: the deadline of a trial boot (slots/slots.h).
 *
 *   NONE --detected--> RUNNING --confirmed, or nothing to return to--> OVER
 *                         +--deadline--> EXPIRED: restart, which boots the other slot
 *
 * A trial is detected before the disk is found if the boot loader says that it counts this boot,
 * and otherwise from the state partition. While it runs, a software watchdog turns a hang into a
 * panic, which the kernel records. A hardware watchdog gets more time, and covers the rest.
 *
 * Until the boot loader's variables are read, any boot may be a trial. It therefore starts with the
 * default deadline and with kernel-glue/boot/boot_guard.h in place of the watchdog.
 */
#ifndef INIT_INIT_TRIAL_H
#define INIT_INIT_TRIAL_H

#include "link/imsg.h"
#include "loop/loop.h"

struct init;

struct init_trial {
    enum { TRIAL_NONE, TRIAL_RUNNING, TRIAL_OVER, TRIAL_EXPIRED } state;
    int watchdog_fd; /* the software watchdog, or -1 */
    bool guarded;    /* by boot_guard.h */
    int64_t boot_ms, restart_by_ms;
    struct loop_timer deadline;
};

void init_trial_start(struct init *i);
/* The boot loader's variables have been read, or do not matter. */
void init_trial_boot_known(struct init *i);
/* This boot is probably a trial. Arms the watchdog and the default deadline. */
void init_trial_detected(struct init *i);
/* The state partition is mounted: a trial gets its real deadline. */
void init_trial_state_mounted(struct init *i);
/* An action of init_operation_done: the length of the trial, or 0 if there is none. */
void init_trial_report(struct init *i, struct imsg_in *result);
/* False once the restart after the deadline is overdue: the watchdogs must then expire. */
bool init_trial_may_feed(const struct init *i);
/* The machine is going down. Records why, if this is a trial. May block. */
void init_trial_record_end(struct init *i);

#endif
