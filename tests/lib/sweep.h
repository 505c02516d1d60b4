/*
 * Sweeps that take seconds run a sample of their cases, or all with EXHAUSTIVE in the environment.
 * tests/unit/sweeps_long.sh runs each unit test that includes this header that way.
 */
#ifndef TESTS_LIB_SWEEP_H
#define TESTS_LIB_SWEEP_H

#include <stdlib.h>

/* The distance from one case to the next. */
static inline unsigned sweep_stride(void)
{
    return getenv("EXHAUSTIVE") ? 1 : 3;
}

#endif
