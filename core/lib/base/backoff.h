/*
 * Exponential back-off. The delay starts at `first` and doubles up to `max`, in the caller's unit.
 * Jitter shortens a delay by up to a quarter, so `max` is never exceeded.
 *
 * Nothing here allocates, reads a clock or changes shared state. Jitter comes from str_hash, whose
 * key is random in each process of the product and fixed in simulators and unit tests.
 */
#ifndef BASE_BACKOFF_H
#define BASE_BACKOFF_H

#include <stdint.h>

/* Ready for use when zeroed. */
struct backoff {
    uint32_t failures; /* since the last reset */
    uint32_t salt;     /* advances with each delay; may be set to spread the users in one process */
};

/* Counts a failure, and returns the delay before the next attempt, with jitter. */
int64_t backoff_next(struct backoff *b, int64_t first, int64_t max);
/* The same without jitter, for delays that Kubernetes or a protocol specifies. */
int64_t backoff_next_exact(struct backoff *b, int64_t first, int64_t max);

static inline void backoff_reset(struct backoff *b)
{
    b->failures = 0;
}

/* For callers that store the count elsewhere. A negative count is taken as 0. */
int64_t backoff_delay(int64_t first, int64_t max, int64_t doublings);
int64_t backoff_jitter(int64_t delay, uint64_t salt);

#endif
