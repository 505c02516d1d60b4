/* Devices that a controller must make ready before their pod is bound. Source: KEP-5007. */
#ifndef SCHED_DEVICES_BINDING_CONDITIONS_H
#define SCHED_DEVICES_BINDING_CONDITIONS_H

#include "controlplane/scheduler/plugin.h"

/* 0 if the claim waits for no condition, else the milliseconds for which it may still wait.
 * -E_UNAVAILABLE if a failure condition is true, -E_TIMEOUT after the profile's bindingTimeout. */
int binding_conditions_wait_ms(const struct sched_part *p, const struct json *claim,
                               struct err *err) MUST_CHECK;

#endif
