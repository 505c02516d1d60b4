/*
 * What makes a simulated machine an appliance. Its supervisor is that of a Linux host, but its
 * machine agent runs as on an appliance, and the simulator serves the operations on boot slots,
 * power and restic (lib/port/machine_operation.h). tests/sim/boot has the real slots and PID 1.
 */
#ifndef TESTS_SIM_APPLIANCE_CALL_H
#define TESTS_SIM_APPLIANCE_CALL_H

#include "lib/port/machine_operation.h"

/* Has the version of the booted slot, which all processes report. Without it, this is a host. */
#define BOOTED_RELEASE_FILE "/run/release"

enum { APPLIANCE_CALL = 100 }; /* for world_call, with a struct appliance_call */

struct appliance_call {
    enum machine_operation operation;
    const struct json *arguments, *settings;
    /* Set by the simulator. The operation has taken effect, and its response takes delay_ms. */
    struct operation_result result;
    int64_t delay_ms;
    /* Unless this is set: then the call is repeated after delay_ms, without its arguments. */
    void *running;
    /* Of an operation that is left to the host: members for its result, or NULL. */
    const struct json *addition;
};

#endif
