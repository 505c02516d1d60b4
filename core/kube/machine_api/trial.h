/*
 * How a node (machine/agent/trial.h) and the leader (controlplane/controllers/trial/trial.h) share
 * the trial of a release or a configuration. The node sees only its own pods, so the leader judges
 * the workloads.
 *
 *   1. Before the change, the leader stores the baseline in the NodeMachine.
 *   2. After it, the node checks itself against the baseline. While that passes, the message of its
 *      phase Trial starts with TRIAL_AWAITS_WORKLOADS.
 *   3. While it does, the leader lifts an Upgrade's cordon, and stores and renews a verdict.
 *   4. The node confirms on a positive verdict. Otherwise its own deadline undoes the change.
 *
 * These are annotations and a message, because API servers of release 0.2.0 drop unknown fields.
 * Its nodes never reach step 2. Its leaders do nothing, so a node stops waiting for a verdict that
 * is not renewed, unless the baseline's verdictRequired says that none of them can take over. The
 * next release reads both annotations: members may be added but not changed.
 */
#ifndef CLIENT_TRIAL_H
#define CLIENT_TRIAL_H

#include "lib/codec/json.h"

/* {subject, request, time, verdictRequired, node, workloads: [{apiVersion, kind, namespace, name,
 * version, clusterReady, ready, runs}]}. subject is the member of the NodeMachine's spec and
 * status: "release" or "configuration". */
#define TRIAL_BASELINE "machine.keelson.dev/trial-baseline"
/* {request, sequence, failure}. It is positive if failure is "". */
#define TRIAL_VERDICT          "machine.keelson.dev/trial-verdict"
#define TRIAL_AWAITS_WORKLOADS "waiting for workloads"

/* The annotation, decoded. NULL if it is absent, malformed, or about another request. */
struct json *trial_baseline_of(struct arena *a, const struct json *machine);
struct json *trial_verdict_of(struct arena *a, const struct json *machine,
                              const struct json *baseline);
/* The phase that the node reports for the baseline's request, or "". */
const char *trial_phase(const struct json *machine, const struct json *baseline);
bool trial_awaits_workloads(const struct json *machine, const struct json *baseline);
int64_t trial_length_ms(const struct json *machine, const struct json *baseline);
/* How long the node waits for a verdict, or for its renewal. */
int64_t trial_verdict_timeout_ms(const struct json *machine, const struct json *baseline);

/* A pod's workload as {apiVersion, kind, namespace, name}: its controller, or else itself. NULL if
 * its controller runs it to completion, as a Job does. */
struct json *trial_workload_of(struct arena *a, const struct json *pod);
/* "KIND NAMESPACE/NAME" of such a reference; "" if the arena is full. */
const char *trial_workload_name(struct arena *a, const struct json *reference);
/* The owner reference of an object's controller, unless that is a Node; or NULL. */
const struct json *trial_controller_of(const struct json *object);

#endif
