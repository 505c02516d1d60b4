/*
 * What the message of a NodeMachine's status.release or status.configuration means to a program.
 * After a rollback or a revert, it is the reason of the check that failed last.
 */
#ifndef MACHINE_API_TRIAL_REASON_H
#define MACHINE_API_TRIAL_REASON_H

#include "lib/base/str.h"

enum trial_reason {
    TRIAL_REASON_OTHER,
    TRIAL_REASON_DRAINING,      /* it waits for that before it reboots into kernel arguments */
    TRIAL_REASON_REBOOTING,     /* into, or out of, a configuration's kernel arguments */
    TRIAL_REASON_SHUTTING_DOWN, /* during the trial of a release, which rolls it back */
    /* The node has passed its own checks, and waits for its workloads. */
    TRIAL_REASON_AWAITING_VERDICT,
    TRIAL_REASON_LEADER_SILENT,
    TRIAL_REASON_WORKLOAD_NOT_READY,
    TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE, /* its pod on another node */
    TRIAL_REASON__COUNT
};

/* As in the API. */
const char *trial_reason_name(enum trial_reason reason);
/* TRIAL_REASON_OTHER for an unknown name, such as one of a later release. */
enum trial_reason trial_reason_parse(struct str name);

#endif
