/* See simulated.c. The clock can be pushed forward: fixture_pass. */
#include <poll.h>
#include <stdint.h>
#include <time.h>

#include "api_fixture.h"

static int64_t pushed_ns, epoch_ns, frozen_s;
/* Moves only when the loop waits, so that what a turn gets done does not depend on the machine. */
static int64_t monotonic_ns;

/* Time in which this process was slow or did not run is left out, so it expires nothing. */
static void advance(void)
{
    enum { STEP_NS = 2 * 1000 * 1000 }; /* the most that counts between two readings */
    static int64_t read_ns;
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    const int64_t now_ns = t.tv_sec * 1000000000ll + t.tv_nsec;
    if (!read_ns) {
        pushed_ns += now_ns;
        monotonic_ns = pushed_ns;
        epoch_ns = time(NULL) * 1000000000ll - now_ns;
    } else {
        pushed_ns += now_ns - read_ns < STEP_NS ? now_ns - read_ns : STEP_NS;
    }
    read_ns = now_ns;
}

static int pushed_clock(clockid_t id, struct timespec *t)
{
    advance();
    int64_t ns = id == CLOCK_REALTIME ? pushed_ns + epoch_ns : monotonic_ns;
    if (id == CLOCK_REALTIME && frozen_s)
        ns = frozen_s * 1000000000ll;
    t->tv_sec = ns / 1000000000;
    t->tv_nsec = ns % 1000000000;
    return 0;
}

void fixture_freeze(int64_t realtime_s)
{
    frozen_s = realtime_s;
}

void fixture_pass(struct fixture *f, int64_t ms)
{
    pushed_ns += ms * 1000000;
    monotonic_ns = pushed_ns;
    fixture_turn(f, 20);
}

static int timed_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    const int ready = poll(fds, count, timeout_ms);
    advance();
    monotonic_ns = pushed_ns;
    return ready;
}

#define poll(fds, count, timeout_ms) timed_poll(fds, count, timeout_ms)
#define clock_gettime pushed_clock
#include "../store/sim_node.c"
