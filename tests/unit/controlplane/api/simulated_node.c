/* See simulated.c. */
#include "../store/sim_node.c"

#include "api_fixture.h"

void fixture_freeze(int64_t realtime_s)
{
    sim_clock.frozen_s = realtime_s;
}

void fixture_pass(struct fixture *f, int64_t ms)
{
    sim_clock.passed_ns += ms * 1000000;
    fixture_turn(f, 20);
}
