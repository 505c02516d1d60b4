/*
 * Operations on releases and boot slots. All return the state of the slots,
 * {slots, attempt, onTrial} (machine/boot_slots/slots.h), and tell PID 1 the length of the trial.
 * onTrial includes kernel arguments, unless a configuration change is going to confirm them.
 */
#ifndef INIT_OPERATIONS_RELEASE_H
#define INIT_OPERATIONS_RELEASE_H

#include "machine/init/operations/operations.h"

/* {check, checkReason}: optional; records the health check that is failing. Also returns `accepts`,
 * as in NodeMachine, `notFound` with the cause if the boot loader has missed a good slot, and
 * `argumentsProblem` if kernel.arguments are not in effect. */
int operation_release_status(struct operation_call *call, struct err *err) MUST_CHECK;
/* {version, storedFormat, allowModuleLoss, layer}: verifies the release in that layer of the image
 * store
 * ("sha256:HEX") and writes it to the other slot. Without a layer, verifies the other slot. */
int operation_release_stage(struct operation_call *call, struct err *err) MUST_CHECK;
/* {request, version, nodeUID, trialSeconds}: PID 1 then reboots into the other slot. */
int operation_release_activate(struct operation_call *call, struct err *err) MUST_CHECK;
/* Marks the running slot good. */
int operation_release_confirm(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
