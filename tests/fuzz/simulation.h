/* An event loop with a simulated clock, network and source of random bytes, so that an input always
 * has the same effect. The network has one host, 10.0.0.1. */
#ifndef TESTS_FUZZ_SIMULATION_H
#define TESTS_FUZZ_SIMULATION_H

#include "lib/base/prng.h"
#include "lib/loop/loop.h"
#include "tests/sim/world/streams.h"

struct simulation {
    struct loop *loop;
    struct streams *streams;
    struct net net;
    struct prng prng;
    int64_t now_ns;
    uint64_t allocations; /* before simulation_init */
    bool idle;
};

/* TRACE=1 in the environment shows the log down to debug messages, which describe each step. */
void simulation_init(struct simulation *s);
/* Asserts that everything allocated since simulation_init has been freed. */
void simulation_done(struct simulation *s);
/* One turn of the loop. False: only timers are left. */
bool simulation_turn(struct simulation *s);
/* Turns until only timers are left, and asserts that this happens. */
void simulation_settle(struct simulation *s);
void simulation_skip(struct simulation *s, int64_t ms);

#endif
