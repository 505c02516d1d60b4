/* The live allocations of one process. guest/ledger.c records them, and the simulator reads them.
 */
#ifndef TESTS_SIM_CHURN_LEDGER_H
#define TESTS_SIM_CHURN_LEDGER_H

#include <stddef.h>
#include <stdint.h>

enum { LEDGER_BUCKETS = 1 << 14, LEDGER_FRAMES = 6 };

struct ledger_block {
    struct ledger_block *next;
    const char *p;
    size_t size;
    uint64_t serial;
    uint32_t frames[LEDGER_FRAMES]; /* offsets in the program; all but the first may be stale */
};

struct ledger {
    uint64_t serial; /* of the next block */
    struct ledger_block *buckets[LEDGER_BUCKETS];
};

#endif
