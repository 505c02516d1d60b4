/* See liveness.h. */
#include "lib/loop/liveness.h"

#include <sys/param.h>

/* A disk wait counts in the process's favor, because some samples fall between two waits. */
static int64_t usable_ms(const struct liveness *l, const struct process_state *now)
{
    if (now->activity == PROCESS_STOPPED || now->activity == PROCESS_SLEEPING)
        return LIVENESS_TICK_MS;
    if (now->activity == PROCESS_RUNNABLE && l->ticks && now->cpu_ms > l->last.cpu_ms)
        return (int64_t)MIN(now->cpu_ms - l->last.cpu_ms, LIVENESS_TICK_MS);
    return now->activity == PROCESS_DISK_WAIT ? -LIVENESS_TICK_MS : 0;
}

static enum liveness_verdict verdict_of(const struct liveness *l)
{
    if (l->stuck_ms >= LIVENESS_STUCK_MS || l->step_ms >= LIVENESS_STEP_MAX_MS)
        return LIVENESS_STUCK;
    if (l->silent_ms < LIVENESS_REPORT_MS)
        return LIVENESS_WAIT;
    return l->last.activity == PROCESS_DISK_WAIT || l->verdict == LIVENESS_DISK_WAIT
               ? LIVENESS_DISK_WAIT
               : LIVENESS_UNRESPONSIVE;
}

enum liveness_verdict liveness_tick(struct liveness *l, struct process_state now, bool long_work)
{
    const bool progress =
        l->ticks && now.activity != PROCESS_STOPPED &&
        (now.io_bytes > l->last.io_bytes || now.resident_pages > l->last.resident_pages);
    int64_t ms = usable_ms(l, &now);
    if (long_work && now.activity == PROCESS_RUNNABLE)
        ms /= LIVENESS_LONG_WORK_FACTOR;
    l->stuck_ms = progress ? 0 : MAX(l->stuck_ms + ms, 0);
    l->step_ms = long_work ? 0 : MAX(l->step_ms + ms, 0);
    l->silent_ms = long_work && progress ? 0 : l->silent_ms + LIVENESS_TICK_MS;
    now.resident_pages = MAX(now.resident_pages, l->last.resident_pages);
    l->last = now;
    l->ticks++;
    return l->verdict = verdict_of(l);
}

const char *liveness_cause(const struct liveness *l)
{
    if (l->last.activity == PROCESS_STOPPED)
        return "stuck (stopped by a signal)";
    return l->last.activity == PROCESS_RUNNABLE ? "stuck (spinning)"
                                                : "stuck (blocked in a system call)";
}
