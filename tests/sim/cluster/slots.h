/*
 * The boot slots of simulated appliances, and the operations that PID 1 would run for the machine
 * agent (tests/sim/appliance/call.h). As in core/machine/boot_slots/slots.h, an activated slot
 * boots once, and any reboot before it is confirmed rolls it back. So does the end of its trial.
 * Kernel arguments likewise boot once, but their trial has only the supervisor's deadline.
 *
 * Invariant: while a control plane node is between two releases, no other node is.
 * Invariant: a machine reboots or powers off on request only in the boot that the owner meant.
 */
#ifndef TESTS_SIM_CLUSTER_SLOTS_H
#define TESTS_SIM_CLUSTER_SLOTS_H

#include "tests/sim/appliance/call.h"
#include "tests/sim/cluster/machines.h"

enum release_flaw {
    RELEASE_SOUND,
    RELEASE_REFUSED,       /* staging fails with BAD_SIGNATURE */
    RELEASE_UNAVAILABLE,   /* staging fails for now, with CONNECTION_REFUSED */
    RELEASE_NO_CONTAINERS, /* every container crashes as it starts */
    RELEASE_BREAKS_POD,    /* only those of FRAGILE_POD do */
};

#define FRAGILE_POD       "fragile" /* how its name begins */
#define BREAKING_ARGUMENT "breaks"  /* for the kernel; it has the effect of RELEASE_BREAKS_POD */

#define BAD_SIGNATURE      "its signature is invalid"
#define CONNECTION_REFUSED "connection refused"

/* What one release does on this machine. It replaces the machine's previous flaw. */
void slots_set_flaw(const struct machine *m, const char *version, enum release_flaw flaw);
const char *slots_version(const struct machine *m); /* of the booted slot */
bool slots_are_switching(const struct machine *m); /* from activation to confirmation or rollback */
const char *slots_arguments(const struct machine *m); /* of its kernel */
const char *slots_release(int minor_step,
                          int patch);    /* relative to the one that machines start on */
void slots_switch_on(struct machine *m); /* if it has shut down */

/* For machines.c. */
void slots_init(void);
void slots_boot(struct machine *m);            /* its power has come on */
void slots_reinstall(const struct machine *m); /* while it is off; keeps the booted release */
void slots_erase(const struct machine *m);
bool slots_serve(struct machine *m, struct appliance_call *call); /* false: a host can do that */
bool slots_run_containers(const struct machine *m, const char *pod);

#endif
