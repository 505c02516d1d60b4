/*
 * The phases of a reboot, shutdown or reset: spec.power and status.power of a NodeMachine.
 *
 *   Pending --> InProgress --> Completed      the machine has booted again
 *      |            |  |
 *      v            |  +-----> Leaving        reset: the Member and the Node are deleted next
 *   Expired <-------+--------> Failed
 *
 * A request is carried out at most once, because it names the boot that it applies to, and never
 * late, because the node acts only after the API server has stored InProgress.
 */
#ifndef PORT_MACHINE_POWER_H
#define PORT_MACHINE_POWER_H

#include "lib/codec/json.h"

enum { POWER_REQUEST_TTL_MS = 5 * 60 * 1000 };

/* The phase that the status has for the request in the spec; "" if none. */
const char *machine_power_reported_phase(const struct json *machine);
/* The same, but Pending or Expired if the node has not reported; "" without a request. now_ms is
 * the API server's real time. */
const char *machine_power_phase(const struct json *machine, int64_t now_ms);
/* Whether the machine is going down, or is about to. */
bool machine_power_is_active(const struct json *machine, int64_t now_ms);

#endif
