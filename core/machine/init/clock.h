/*
 * PID 1: sets the system clock. Its sources, most trusted first:
 *
 *   1. NTP, which moves it in both directions.
 *   2. The cluster CA's notBefore, a lower bound until NTP has responded.
 *   3. The hardware clock, unless it is earlier than this release.
 *   4. The last known time, saved hourly and after each step. It never overrides a plausible
 *      hardware clock, since it may come from a clock that was ahead.
 *
 * After a step of more than a minute, the processes that hold certificates, tokens and schedules
 * are restarted, which renews all of these. Pods keep running.
 */
#ifndef INIT_CLOCK_H
#define INIT_CLOCK_H

#include "machine/init/console.h"

/* The caller sets the first four members. */
struct init_clock {
    struct supervisor *sup;
    struct console *console;
    void (*stepped)(void *ctx);
    void *ctx;
    bool synchronized;       /* NTP has responded since boot */
    int64_t ca_not_before_s; /* 0: unknown */
};

/* Of the hardware clock: call it before init_clock_start. */
bool init_clock_is_plausible(void);
void init_clock_start(struct init_clock *c);
void init_clock_restore(struct init_clock *c, int64_t last_known_s);
/* MSG_CLOCK and MSG_CLOCK_FLOOR. */
void init_clock_sample(struct init_clock *c, const struct imsg_in *m);
void init_clock_floor(struct init_clock *c, enum role_id from, const struct imsg_in *m);

#endif
