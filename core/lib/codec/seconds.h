/* Durations in int64 fields that validation does not bound, such as grace periods. */
#ifndef CODEC_SECONDS_H
#define CODEC_SECONDS_H

#include <stdint.h>

/* At most 68 years in either direction, so that it can be converted to any unit and added to the
 * current time. */
static inline int64_t seconds_clamp(int64_t seconds)
{
    return seconds > INT32_MAX ? INT32_MAX : seconds < INT32_MIN ? INT32_MIN : seconds;
}

#endif
