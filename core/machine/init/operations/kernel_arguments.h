/* The root processes' part of kernel.arguments (machine/boot_slots/arguments.h). */
#ifndef INIT_OPERATIONS_KERNEL_ARGUMENTS_H
#define INIT_OPERATIONS_KERNEL_ARGUMENTS_H

#include "machine/boot_slots/arguments.h"
#include "machine/init/operations/operations.h"

/* {arguments, request, trialSeconds, checksPods, dryRun}: PID 1 then reboots into their trial. */
int operation_arguments_try(struct operation_call *call, struct err *err) MUST_CHECK;
/* {check, checkReason}: PID 1 then reboots without the arguments that are on trial. */
int operation_arguments_revert(struct operation_call *call, struct err *err) MUST_CHECK;

/* Whether this disk has ever had any. Only looks up a name. */
bool kernel_arguments_are_used(const char *state_dir);
/* If so, adds kernelArguments to the result: {current, attempt, onTrial}. The last two are only
 * about a trial that has a request. */
int kernel_arguments_describe(struct operation_call *call, struct err *err) MUST_CHECK;
/* Confirms such a trial, if one is running. */
int kernel_arguments_confirm(struct operation_call *call, struct err *err) MUST_CHECK;
/* For a reset: the next boot may try any arguments. */
int kernel_arguments_forget_failure(const char *state_dir, struct err *err) MUST_CHECK;
/* Those in the supervisor's settings. */
int kernel_arguments_configured(struct arena *a, const char *settings, const char **ret_arguments,
                                struct err *err) MUST_CHECK;

#endif
