/*
 * The checks that a node passes before it confirms a release or a configuration, in this order:
 *
 *   1. it reads its Node, whose status and whose pods' statuses are from the running kubelet;
 *   2. it is no worse than its baseline (kube/health/node.h);
 *   3. the probe pod succeeds (pod_probe.h), and the baseline's network paths still work;
 *   4. the leader finds its workloads ready (kube/machine_api/trial.h). If the leader is silent and
 *      may be too old to judge them, those of their pods that are on this node must be ready.
 *
 * The caller repeats them, and reports each failure as the message and reason of its phase Trial.
 * The supervisor has the deadline. Nothing is stored: after a restart, all checks run again.
 */
#ifndef MACHINE_TRIAL_H
#define MACHINE_TRIAL_H

#include "kube/machine_api/trial.h"
#include "machine/agent/pod_probe.h"

struct trial_options {
    const char *subject;  /* "release", "configuration", or one that has no baseline */
    const char *node_uid; /* that the Node must have; or NULL. Valid until `done`. */
    /* Reads from this control plane node's own API server, so its Raft member must have caught up.
     */
    bool local_api;
    bool skips_probe;
    /* failure: NULL, or the first check that fails; valid during the call. */
    void (*done)(void *ctx, enum trial_reason reason, const char *failure);
    void *ctx;
};

struct trial {
    struct machine_agent *agent;
    struct pod_probe probe;
    struct arena report_arena;
    struct json *failed_processes; /* or NULL */

    /* One round of checks */
    struct trial_options options;
    struct client *client;
    struct client_call *call;
    struct arena arena;
    struct json *node, *machine;
    const struct json *baseline; /* spec.trial, or NULL */
    struct err unreported;

    int64_t paths_since_ms; /* earlier path checks do not count; 0: not reached yet */
    bool excused;           /* the probe pod's failure, which has had its event */

    /* Kept while checks 1 to 3 pass */
    struct arena hardware_arena;
    const struct json *hardware;
    bool awaits_verdict, workloads_passed;
    int64_t verdict_sequence, verdict_seen_ms;
};

void trial_init(struct trial *t, struct machine_agent *agent);
void trial_done(struct trial *t);
/* Adds the processes to check 2; the NodeMachine's list lags by minutes in a crash loop. For a
 * configuration, the supervisor checks them instead. */
void trial_take_report(struct trial *t, const struct machine_report *report);
/* Runs one round. `done` runs once, perhaps before this returns. */
void trial_check(struct trial *t, const struct trial_options *options);
/* Whether the paths of a baseline, or NULL, have worked since that time of the loop. */
int trial_check_paths(const struct machine_agent_options *o, const struct json *baseline,
                      int64_t since_ms, struct err *err) MUST_CHECK;
/* Forgets what earlier rounds have found, and frees it. Not during a round. */
void trial_clear(struct trial *t);

#endif
