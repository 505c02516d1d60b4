/* See backoff.h. */
#include "lib/base/backoff.h"

#include "lib/base/str.h"

int64_t backoff_delay(int64_t first, int64_t max, int64_t doublings)
{
    const int64_t shift = doublings < 0 ? 0 : doublings < 63 ? doublings : 63;
    return first > max >> shift ? max : first << shift;
}

int64_t backoff_jitter(int64_t delay, uint64_t salt)
{
    if (delay <= 0)
        return 0;
    const uint64_t input[] = {salt, (uint64_t)delay};
    const uint64_t hash = str_hash(str_make((const char *)input, sizeof input));
    return delay - (int64_t)(hash % ((uint64_t)delay / 4 + 1));
}

int64_t backoff_next_exact(struct backoff *b, int64_t first, int64_t max)
{
    const int64_t delay = backoff_delay(first, max, b->failures);
    if (b->failures < UINT32_MAX)
        b->failures++;
    return delay;
}

int64_t backoff_next(struct backoff *b, int64_t first, int64_t max)
{
    const int64_t delay = backoff_next_exact(b, first, max);
    return backoff_jitter(delay, b->salt++);
}
