/* The system clock (adjtimex(2)). Changing it needs CAP_SYS_TIME. Offsets are added to the clock.
 */
#ifndef KERNEL_GLUE_BOOT_CLOCK_H
#define KERNEL_GLUE_BOOT_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

int64_t clock_monotonic_ns(void);
int64_t clock_realtime_ns(void);
/* When the machine booted, by the current clock. */
int64_t clock_boot_time_s(void);
/* Whether an NTP client, ours or the host's, has marked the clock as synchronized. */
bool clock_is_synchronized(void);

/* Marks the clock as unsynchronized. The hardware clock is not changed. */
int clock_step(int64_t offset_ns, struct err *err) MUST_CHECK;
/* Hands a measured offset to the kernel's PLL, which slews the clock and corrects its frequency.
 * Marks the clock as synchronized: the kernel then copies it to the hardware clock every 11
 * minutes, and removes the mark after about 9 hours without a call. */
int clock_slew(int64_t offset_ns, int64_t error_ns, unsigned poll_s, struct err *err) MUST_CHECK;

#endif
