/*
 * Runs a step in a child, so that the step's own process never touches the target. A system call on
 * a file system whose server is gone may never return, and may not even let its process be killed.
 * The watchdog does not wait for such a process: lane.h keeps others from following it.
 */
#ifndef DRIVERS_RESTIC_WATCHDOG_H
#define DRIVERS_RESTIC_WATCHDOG_H

#include <stdatomic.h>
#include <stdbool.h>

#include "lib/base/err.h"

struct restic_watchdog { /* shared with the child and its sandbox */
    atomic_uint beats;
    atomic_bool is_paused; /* no deadline: for long calls on the volume's own disk */
    atomic_bool must_stop;
};

typedef int restic_watched_fn(void *ctx, struct restic_watchdog *w, struct err *err);

/* Returns what fn returns. It kills the child, and returns -E_TIMEOUT, if it has not seen a beat
 * for limit_s; or -E_CLOSED, if the child has not heeded restic_lane_stop. It blocks. */
int restic_watchdog_run(restic_watched_fn *fn, void *ctx, int limit_s, struct err *err) MUST_CHECK;

/* For the child, in each loop. -E_CLOSED once it is to stop. */
int restic_watchdog_beat(struct restic_watchdog *w, struct err *err) MUST_CHECK;

#endif
