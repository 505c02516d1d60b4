/*
 * status.temperatures. Sensors change all the time, so the list is rewritten only
 *
 *   - at once, when hotplug has changed the set of sensors;
 *   - at once, with a Warning event, when a sensor reaches its critical temperature, and again
 *     when all have cooled by TEMPERATURE_RECOVERY_C;
 *   - otherwise at most every TEMPERATURE_INTERVAL_MS, if a sensor has appeared, has disappeared
 *     or is off by TEMPERATURE_STEP_C.
 */
#ifndef MACHINE_TEMPERATURES_H
#define MACHINE_TEMPERATURES_H

#include "machine/agent/throttle.h"

enum {
    TEMPERATURE_STEP_C = 5,
    TEMPERATURE_RECOVERY_C = 10,
    TEMPERATURE_INTERVAL_MS = 30 * 60 * 1000,
    TEMPERATURES_MAX = 64,
};

struct temperatures {
    struct throttle status;
    /* What was published last: */
    bool known, critical;
    int64_t time_ms;
    uint64_t names_hash;
    int16_t celsius[TEMPERATURES_MAX];
};

void temperatures_init(struct temperatures *t, struct machine_agent *agent);
void temperatures_done(struct temperatures *t);
/* sensors: as in the status; NULL: there are none. */
void temperatures_sample(struct temperatures *t, const struct json *sensors, bool after_hotplug);

#endif
