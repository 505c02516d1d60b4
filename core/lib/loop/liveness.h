/*
 * Decides whether a process that has not responded is stuck. Pure: its parent passes the process's
 * state at each tick of its own timer, and zeroes the struct when the process responds.
 *
 * Only time that the process could have used counts against it: a whole tick while it is stopped or
 * asleep, and its CPU time while it is runnable. Ticks are counted, so a suspended machine or a
 * clock that jumps adds one at most. I/O and growing memory are progress, which restarts the count.
 */
#ifndef LOOP_LIVENESS_H
#define LOOP_LIVENESS_H

#include <stdbool.h>

#include "lib/port/process_state.h"

enum {
    LIVENESS_TICK_MS = 5000,
    LIVENESS_STUCK_MS = 45 * 1000,         /* without progress */
    LIVENESS_LONG_WORK_FACTOR = 10,        /* on that limit, for the CPU time of long work */
    LIVENESS_STEP_MAX_MS = 10 * 60 * 1000, /* even with progress; not for long work */
    LIVENESS_REPORT_MS = 60 * 1000,        /* without a response, for whatever reason */
};

enum liveness_verdict {
    LIVENESS_WAIT,
    LIVENESS_DISK_WAIT,    /* report it; a restart would not help */
    LIVENESS_UNRESPONSIVE, /* likewise */
    LIVENESS_STUCK,
};

struct liveness {
    uint64_t ticks;
    int64_t silent_ms, stuck_ms, step_ms;
    struct process_state last; /* resident_pages is the maximum */
    enum liveness_verdict verdict;
};

/* long_work: the process is starting, or has a job without an event loop. */
enum liveness_verdict liveness_tick(struct liveness *l, struct process_state now, bool long_work);
/* After LIVENESS_STUCK: a literal such as "stuck (spinning)". */
const char *liveness_cause(const struct liveness *l);

#endif
