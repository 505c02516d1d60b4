/*
 * How a node (machine/agent/trial.h) and the leader (controlplane/controllers/trial/trial.h) share
 * the trial of a release or a configuration. The node sees only its own pods, so the leader judges
 * the workloads.
 *
 *   1. Before the change, the leader stores the baseline in the NodeMachine's spec.trial.
 *   2. After it, the node checks itself against the baseline. While that passes, its phase Trial
 *      has a reason that concerns the workloads.
 *   3. While it does, the leader lifts its drain's cordon, and renews spec.trial.verdict.
 *   4. The node confirms on a positive verdict. Otherwise its own deadline undoes the change.
 *   5. If the node was drained for it, the baseline then stays until the leader has moved back the
 *      pods that fail on other nodes (controlplane/controllers/upgrade/recall.c).
 *
 * A node stops waiting for a verdict that is not renewed, unless spec.trial has verdictRequired.
 * spec.trial.subject names the member of the spec and of the status that has the request and the
 * phase: "release" or "configuration". The functions here also handle trial_old_form.h.
 */
#ifndef MACHINE_API_TRIAL_H
#define MACHINE_API_TRIAL_H

#include "kube/machine_api/trial_reason.h"
#include "lib/codec/json.h"

/* spec.trial, which may point into `machine`. NULL if it is absent or about another request. */
const struct json *trial_of(struct arena *a, const struct json *machine);
/* Adds to a merge patch what replaces the trial of this NodeMachine; NULL removes it. `format` is
 * the cluster's. False: that changes nothing. Check a->failed. */
bool trial_add_to_patch(struct arena *a, const struct json *machine, const struct json *trial,
                        uint32_t format, struct json *patch);

/* `status` is status.release or status.configuration. */
enum trial_reason trial_reason_of(const struct json *status);
void trial_set_message(struct arena *a, struct json *status, enum trial_reason reason,
                       const char *message);

/* The phase that the node reports for the trial's request, or "". */
const char *trial_phase(const struct json *machine, const struct json *trial);
bool trial_awaits_workloads(const struct json *machine, const struct json *trial);
bool trial_follows_drain(const struct json *machine, const struct json *trial);
bool trial_awaits_recall(const struct json *machine, const struct json *trial); /* step 5 */
int64_t trial_length_ms(const struct json *machine, const struct json *trial);
/* How long the node waits for a verdict, or for its renewal. */
int64_t trial_verdict_timeout_ms(const struct json *machine, const struct json *trial);

/* A pod's workload as {apiVersion, kind, namespace, name}: its controller, or else itself. NULL if
 * its controller runs it to completion, as a Job does. */
struct json *trial_workload_of(struct arena *a, const struct json *pod);
/* "KIND NAMESPACE/NAME" of such a reference; "" if the arena is full. */
const char *trial_workload_name(struct arena *a, const struct json *reference);
/* The owner reference of an object's controller, unless that is a Node; or NULL. */
const struct json *trial_controller_of(const struct json *object);

#endif
