/*
 * Operations on the node's configuration. The supervisor admits them one at a time and gives each
 * the running configuration's sources as its input (machine/init/supervisor_configuration.h).
 */
#ifndef INIT_OPERATIONS_CONFIGURATION_H
#define INIT_OPERATIONS_CONFIGURATION_H

#include "machine/init/operations/operations.h"

/* Result: {revision, sources: [{name, uid, generation}], effective, file, trial, addressing,
 * checksPods, problem, problemReason, kernelArguments (kernel_arguments.h)}. `addressing`: the
 * trial changes how other machines reach this one. */
int operation_configuration_status(struct operation_call *call, struct err *err) MUST_CHECK;
/* Starts a trial. Arguments: {revision, layers, trialSeconds, checksPods, kernelArguments: the
 * current ones}. If the layers need others, the result has those, and no trial starts. -E_INVALID
 * changes nothing. */
int operation_configuration_try(struct operation_call *call, struct err *err) MUST_CHECK;
/* The supervisor refuses this one and the next with -E_AGAIN until the processes run steadily, and
 * with -E_CONFLICT if there is no trial. Arguments: {failure, reason}, the caller's check that is
 * failing, which becomes the problem of a revert. */
int operation_configuration_check(struct operation_call *call, struct err *err) MUST_CHECK;
/* Stores the layers and the kernel arguments that are on trial. */
int operation_configuration_confirm(struct operation_call *call, struct err *err) MUST_CHECK;
/* Validates and replaces keelson.yaml, then restarts the node. Arguments, all optional: {file: the
 * new text, dropStored: discard the stored layers, dryRun}. Result: {restart}. */
int operation_configuration_replace(struct operation_call *call, struct err *err) MUST_CHECK;
/* Only reads, and so may run beside the others. Result: {manifests: [{name, hash, objects}]}. */
int operation_manifests(struct operation_call *call, struct err *err) MUST_CHECK;

struct cluster_net;
struct config_transition;
/* The parts of these operations that run without rights. */
int operation_configuration_status_confined(struct operation_call *call,
                                            struct err *err) MUST_CHECK;
int operation_configuration_try_confined(struct operation_call *call,
                                         const struct config_transition *measured,
                                         const struct cluster_net *cluster,
                                         struct err *err) MUST_CHECK;

#endif
