/* epoll with a clock that leaves out stalls of this process, so that a short timeout expires only
 * when the loop has had nothing to do. A test program includes it once. */
#ifndef TESTS_UNIT_DRIVERS_STEADY_POLL_H
#define TESTS_UNIT_DRIVERS_STEADY_POLL_H

#include "drivers/loop/epoll.h"

enum { STEADY_STEP_MS = 10 }; /* the most that counts between two readings, besides idle time */

static struct {
    const struct poll_ops *real;
    int64_t read_ns, now_ns, idle_ms;
} steady;

static inline int64_t steady_now(void *ctx)
{
    const int64_t passed_ns = steady.real->monotonic_ns(ctx) - steady.read_ns;
    const int64_t max_ns = (steady.idle_ms + STEADY_STEP_MS) * 1000000;
    steady.read_ns += passed_ns;
    steady.now_ns += passed_ns < max_ns ? passed_ns : max_ns;
    steady.idle_ms = 0;
    return steady.now_ns;
}

static inline int steady_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    const int count = steady.real->wait(ctx, timeout_ms, ret_events, max);
    if (count == 0 && timeout_ms > 0)
        steady.idle_ms += timeout_ms;
    return count;
}

static inline int steady_poll_open(struct poll *ret_poll)
{
    static struct poll_ops ops;
    const int rc = poll_epoll_open(ret_poll);
    if (rc < 0)
        return rc;
    steady.real = ret_poll->ops;
    steady.now_ns = steady.read_ns = steady.real->monotonic_ns(ret_poll->ctx);
    ops = *steady.real;
    ops.monotonic_ns = steady_now;
    ops.wait = steady_wait;
    ret_poll->ops = &ops;
    return 0;
}

#endif
