/* What volume_copies.c, in the runtime, shares with volume_copy_steps.c, in a worker. */
#ifndef DRIVERS_RUNTIME_VOLUME_COPIES_H
#define DRIVERS_RUNTIME_VOLUME_COPIES_H

#include "drivers/runtime/engine_int.h"
#include "drivers/volume/local.h"
#include "lib/port/volume_copy_call.h"

#define VOLUME_COPY_INDEX_SUFFIX "-index" /* follows the name of its copy */

/* PREPARE, PAUSE or FINISH. It holds an exclusive flock on each copy, which a sweep waits for. The
 * message of a success is left in out->data. */
int volume_copy_step(struct engine *e, const struct local_volumes *own,
                     const struct volume_copy_call *call, struct worker_output *out) MUST_CHECK;

#endif
