/* PID 1: holds the watchdog devices and the boot guard, and feeds them while boot_may_feed. */
#ifndef INIT_WATCHDOG_H
#define INIT_WATCHDOG_H

#include "lib/loop/loop.h"
#include "machine/boot/boot.h"

struct watchdogs {
    struct loop *loop;
    const struct boot *boot;
    const bool *turned_off; /* by the configuration; it does not concern trial_fd */
    int wanted_s;           /* the timeout of fd; 0: it is not to be armed */
    bool hardware_only, was_off;
    int fd, trial_fd; /* -1: not armed */
    bool guarded;     /* by kernel-glue/boot/boot_guard.h */
    struct loop_timer timer;
};

/* The guard is running already. */
void watchdogs_init(struct watchdogs *w, struct loop *loop, const struct boot *boot,
                    const bool *turned_off);
/* For waits outside the event loop. ctx is the struct watchdogs. */
void watchdogs_feed(void *ctx);
/* Executes an action that concerns the guard or a watchdog. */
void watchdogs_execute(struct watchdogs *w, const struct boot_action *a);

#endif
