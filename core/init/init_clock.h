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
#ifndef INIT_INIT_CLOCK_H
#define INIT_INIT_CLOCK_H

#include "link/start_msg.h"
#include "loop/loop.h"

struct init;

struct init_clock {
    bool restored;     /* the hardware clock is plausible, or the last known time has been read */
    bool synchronized; /* NTP has responded since boot */
    bool mounted, saving;
    int64_t ca_not_before_s; /* 0: unknown */
    struct loop_timer save;
};

void init_clock_start(struct init *i);
void init_clock_state_mounted(struct init *i);
void init_clock_sample(struct init *i, const struct imsg_in *m); /* MSG_CLOCK */
void init_clock_floor(struct init *i, enum role_id from,
                      const struct imsg_in *m); /* MSG_CLOCK_FLOOR */

#endif
