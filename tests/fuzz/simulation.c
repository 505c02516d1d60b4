/* See simulation.h. */
#include "tests/fuzz/simulation.h"

#include <stdlib.h>

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "tests/fuzz/random.h"

enum { SEED = 1, TURNS_MAX = 100000 };
#define START_NS INT64_C(1800000000000000000) /* 2027-01-15T08:00:00Z */

static int64_t monotonic_ns(void *ctx)
{
    return ((struct simulation *)ctx)->now_ns;
}

static int64_t realtime_ns(void *ctx)
{
    return START_NS + monotonic_ns(ctx);
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    return streams_set(((struct simulation *)ctx)->streams, 0, fd, events, tag);
}

static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct simulation *s = ctx;
    const int count = streams_ready(s->streams, 0, ret_events, max);
    const int64_t due_ns = streams_due(s->streams, 0);
    s->idle = timeout_ms && due_ns == INT64_MAX;
    if (timeout_ms && !s->idle)
        s->now_ns = due_ns;
    return count;
}

static void poll_close(void *ctx)
{
    streams_free(((struct simulation *)ctx)->streams);
}

void simulation_init(struct simulation *s)
{
    static const struct poll_ops ops = {monotonic_ns, realtime_ns, poll_set, poll_wait, poll_close};
    log_level_set(cstr_eq(getenv("TRACE"), "1") ? LOG_DEBUG : LOG_ERR);
    *s = (struct simulation){.now_ns = 1000000000, .allocations = mem_live_count()};
    prng_init(&s->prng, SEED);
    simulated_prng = &s->prng;
    s->streams = streams_new(SEED, &s->now_ns);
    s->net = streams_net(s->streams, 0);
    ASSERT(loop_new((struct poll){&ops, s}, &s->loop) == 0);
}

void simulation_done(struct simulation *s)
{
    loop_free(s->loop);
    ASSERT(mem_live_count() == s->allocations);
}

bool simulation_turn(struct simulation *s)
{
    ASSERT(loop_turn(s->loop, 1) == 0);
    return !s->idle;
}

void simulation_settle(struct simulation *s)
{
    for (int turns = 0; simulation_turn(s); turns++)
        ASSERT(turns < TURNS_MAX);
}

void simulation_skip(struct simulation *s, int64_t ms)
{
    s->now_ns += ms * 1000000;
}
