/*
 * Freezes pods for a bounded time, from a worker (worker.h).
 *
 * A guard process freezes their cgroups, and thaws them when the time is up or the worker is gone.
 * It outlives the worker and the runtime. If it is killed, the worker thaws them; if that is killed
 * too, the runtime does, or else the next one.
 */
#ifndef DRIVERS_RUNTIME_FREEZER_H
#define DRIVERS_RUNTIME_FREEZER_H

#include "drivers/runtime/engine_int.h"

struct freezer {
    int *cgroups;
    size_t count; /* 0: no pod is frozen, and there is no time limit */
    int socket;
    pid_t guard;
    int64_t began_ms, max_ms;
};

/* Returns once all processes of the pods have stopped. UIDs without a cgroup are ignored.
 * freezer_end is due after a failure too. */
int freezer_begin(struct freezer *f, struct engine *e, const char *const *uids, int64_t max_ms,
                  struct err *err) MUST_CHECK;
/* -E_TIMEOUT: the time is up. */
int freezer_check_time(const struct freezer *f, struct err *err) MUST_CHECK;
/* Fails unless the pods have been frozen all the time. */
int freezer_check_frozen(const struct freezer *f, struct err *err) MUST_CHECK;
/* Thaws them, and returns the length of the pause. */
int64_t freezer_end(struct freezer *f);

/* In the runtime itself. */
void freezer_thaw_pod(const struct sandbox *p);

#endif
