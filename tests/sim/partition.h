/* Ways in which a network falls apart: two sides, one direction only, a bridge between the sides, a ring. */
#ifndef TESTS_SIM_PARTITION_H
#define TESTS_SIM_PARTITION_H

#include <stdbool.h>

#include "lib/base/prng.h"

struct partition {
    int nodes, bridge; /* bridge: reaches both sides */
    enum { PARTITION_SIDES, PARTITION_ONE_WAY, PARTITION_BRIDGE, PARTITION_RING, PARTITION_NONE, PARTITION_COUNT } kind;
    unsigned sides; /* a bit a node */
};

void partition_draw(struct partition *p, struct prng *prng, int nodes);
bool partition_cuts(const struct partition *p, int from, int to);

#endif
