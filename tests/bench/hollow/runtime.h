/* The runtime of a hollow node: every image is there, everything succeeds in the next turn of the
 * loop, and a container runs until it gets a signal. It serves no streams and no metrics. */
#ifndef BENCH_HOLLOW_RUNTIME_H
#define BENCH_HOLLOW_RUNTIME_H

#include "lib/base/map.h"
#include "lib/loop/loop.h"
#include "lib/port/runtime.h"

struct hollow_runtime {
    struct runtime port;
    struct loop *loop;
    const struct runtime_events *events;
    void *ctx;
    struct map containers; /* id -> its pod's uid, until it ends */
};

void hollow_runtime_init(struct hollow_runtime *r, struct loop *loop);

#endif
