/* How long the loop works between two waits, which is how long a new event may go unnoticed. */
#ifndef LOOP_BUSY_TIME_H
#define LOOP_BUSY_TIME_H

#include "lib/loop/loop.h"

typedef void loop_busy_fn(void *ctx, int64_t busy_ns);
/* fn runs before each wait. A loop has one; NULL removes it. */
void loop_observe_busy_time(struct loop *l, loop_busy_fn *fn, void *ctx);

#endif
