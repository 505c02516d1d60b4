/* Counts allocations as a measure of work: whoever reads an object makes at least one. */
#ifndef TESTS_LIB_ALLOCATIONS_H
#define TESTS_LIB_ALLOCATIONS_H

#include "lib/base/mem.h"

enum { ALLOCATIONS_MOST = 50000 };

static inline void allocations_begin(void)
{
    mem_fail_nth(ALLOCATIONS_MOST + 1);
}

/* Uses up what is left until the planned failure. */
static inline unsigned allocations_end(void)
{
    for (unsigned left = 0; left <= ALLOCATIONS_MOST; left++) {
        void *p = mem_alloc(1);
        if (!p)
            return ALLOCATIONS_MOST - left;
        mem_free(p);
    }
    return ALLOCATIONS_MOST;
}

#endif
