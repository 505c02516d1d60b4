/* epoll with a monotonic clock that does not depend on the machine's speed. It counts a fixed step
 * for each turn, and the waits in which neither the loop nor a thread or child of the test had
 * anything to do. A test program includes it once. */
#ifndef TESTS_UNIT_DRIVERS_STEADY_POLL_H
#define TESTS_UNIT_DRIVERS_STEADY_POLL_H

#include "drivers/loop/epoll.h"
#include "tests/lib/waiting.h"

enum { STEADY_TURN_NS = 20 * 1000 };

static struct {
    const struct poll_ops *real;
    int64_t now_ns;
} steady = {.now_ns = 3600 * 1000000000LL};

static inline int64_t steady_now(void *ctx)
{
    (void)ctx;
    return steady.now_ns;
}

static inline int steady_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    int count = steady.real->wait(ctx, timeout_ms, ret_events, max);
    if (count != 0 || timeout_ms <= 0) {
        steady.now_ns += STEADY_TURN_NS;
    } else if (!waiting_others_busy()) {
        count = steady.real->wait(ctx, 0, ret_events, max); /* one may have finished just now */
        steady.now_ns += count ? STEADY_TURN_NS : timeout_ms * 1000000LL;
    }
    return count;
}

static inline int steady_poll_open(struct poll *ret_poll)
{
    static struct poll_ops ops;
    const int rc = poll_epoll_open(ret_poll);
    if (rc < 0)
        return rc;
    steady.real = ret_poll->ops;
    ops = *steady.real;
    ops.monotonic_ns = steady_now;
    ops.wait = steady_wait;
    ret_poll->ops = &ops;
    return 0;
}

#endif
