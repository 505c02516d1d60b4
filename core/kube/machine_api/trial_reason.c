/* See trial_reason.h. */
#include "kube/machine_api/trial_reason.h"

static const char *const names[] = {
    [TRIAL_REASON_OTHER] = "Other",
    [TRIAL_REASON_DRAINING] = "Draining",
    [TRIAL_REASON_REBOOTING] = "Rebooting",
    [TRIAL_REASON_SHUTTING_DOWN] = "ShuttingDown",
    [TRIAL_REASON_AWAITING_VERDICT] = "AwaitingVerdict",
    [TRIAL_REASON_LEADER_SILENT] = "LeaderSilent",
    [TRIAL_REASON_WORKLOAD_NOT_READY] = "WorkloadNotReady",
    [TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE] = "WorkloadNotReadyElsewhere",
};
_Static_assert(sizeof names / sizeof names[0] == TRIAL_REASON__COUNT, "a name for each reason");

const char *trial_reason_name(enum trial_reason reason)
{
    return names[reason];
}

enum trial_reason trial_reason_parse(struct str name)
{
    for (enum trial_reason reason = 0; reason < TRIAL_REASON__COUNT; reason++)
        if (str_is(name, names[reason]))
            return reason;
    return TRIAL_REASON_OTHER;
}
