/* See watchdog.h. */
#include "machine/init/watchdog.h"

#include "kernel-glue/boot/boot_guard.h"
#include "kernel-glue/boot/clock.h"
#include "kernel-glue/boot/machine.h"

enum { FEED_MS = 10000 };

void watchdogs_feed(void *ctx)
{
    const struct watchdogs *w = ctx;
    if (!boot_may_feed(w->boot, clock_monotonic_ns() / 1000000))
        return;
    machine_watchdog_feed(w->fd);
    machine_watchdog_feed(w->trial_fd);
    if (w->guarded)
        boot_guard_feed();
}

static void disarm(int *fd)
{
    machine_watchdog_disarm(*fd);
    *fd = -1;
}

static void arm(struct watchdogs *w)
{
    w->was_off = *w->turned_off;
    if (w->was_off)
        disarm(&w->fd);
    else if (w->fd < 0 && w->wanted_s)
        w->fd = machine_watchdog_open(w->hardware_only ? WATCHDOG_HARDWARE : WATCHDOG_FIRST,
                                      w->wanted_s);
}

static void feed_periodically(void *ctx)
{
    struct watchdogs *w = ctx;
    if (w->was_off != *w->turned_off)
        arm(w);
    watchdogs_feed(w);
    loop_timer_set(w->loop, &w->timer, FEED_MS);
}

void watchdogs_init(struct watchdogs *w, struct loop *loop, const struct boot *boot,
                    const bool *turned_off)
{
    *w = (struct watchdogs){.loop = loop,
                            .boot = boot,
                            .turned_off = turned_off,
                            .fd = -1,
                            .trial_fd = -1,
                            .guarded = true};
    loop_timer_init(&w->timer, feed_periodically, w);
    feed_periodically(w);
}

static void stop_guard(struct watchdogs *w)
{
    if (w->guarded)
        boot_guard_stop();
    w->guarded = false;
}

void watchdogs_execute(struct watchdogs *w, const struct boot_action *a)
{
    const int timeout_s = (int)a->seconds;
    switch (a->type) {
    case BOOT_ACTION_STOP_GUARD:
        stop_guard(w);
        break;
    case BOOT_ACTION_ARM_WATCHDOG:
        w->wanted_s = timeout_s;
        w->hardware_only = a->hardware_only;
        arm(w);
        break;
    case BOOT_ACTION_ARM_TRIAL_WATCHDOG:
        w->trial_fd = machine_watchdog_open(WATCHDOG_SOFTWARE, timeout_s);
        if (w->trial_fd < 0)
            log_err("%s", a->text);
        else
            stop_guard(w);
        break;
    case BOOT_ACTION_DISARM_TRIAL_WATCHDOG:
        disarm(&w->trial_fd);
        break;
    case BOOT_ACTION_EXTEND_WATCHDOGS:
        machine_watchdog_extend(w->fd, timeout_s);
        machine_watchdog_extend(w->trial_fd, timeout_s);
        break;
    case BOOT_ACTION_DISARM_WATCHDOGS:
        disarm(&w->fd);
        disarm(&w->trial_fd);
        break;
    default:
        break;
    }
}
