/* The leader's side of trials. kube/machine_api/trial.h has the protocol. */
#ifndef CTL_TRIAL_TRIAL_H
#define CTL_TRIAL_TRIAL_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/machine_api/trial.h"

/* The controller that writes verdicts, and removes a trial that has ended. */
ctl_start_fn trial_start;

struct trial_change {
    const struct object *node, *machine;
    const char *subject, *request;
    const char *time; /* when the drain began; tells attempts with the same request apart */
};

/* Adds the baseline to a merge patch of the NodeMachine. False: the caches are not complete yet, or
 * the plan's arena has failed; the plan is requeued. */
bool trial_add_baseline(struct ctl *ctl, struct plan *p, const struct trial_change *change,
                        struct json *patch) MUST_CHECK;

/* What to append to the message of a node that has undone a change: the remedy if a workload caused
 * that. */
const char *trial_remedy(enum trial_reason reason);

#endif
