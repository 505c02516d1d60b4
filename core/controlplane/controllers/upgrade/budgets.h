/*
 * What the Eviction API cannot know about a PodDisruptionBudget: that the pods which stay on a node
 * stop together when it reboots, that they may look healthy until then and afterwards, and that a
 * Pending pod may be one that is recovering from a power cut.
 *
 * Healthy pods are counted in the pod cache, without those on nodes that are going down and those
 * whose eviction is under way. Only desiredHealthy and expectedPods come from the budget's status.
 */
#ifndef CTL_UPGRADE_BUDGETS_H
#define CTL_UPGRADE_BUDGETS_H

#include "controlplane/controllers/upgrade/upgrade_int.h"

/* For one node in one reconcile. The caller sets the first two members, and zeroes the rest. */
struct upgrade_budgets {
    struct upgrade_pass *pass;
    const char *node;
    struct upgrade_budget_namespace *namespaces;
};

/* NULL if the pod's eviction may be requested, which it is then charged for; otherwise why not. */
const char *upgrade_budgets_charge(struct upgrade_budgets *b, const struct json *pod);
/* NULL if all pods that are still on the node may stop; otherwise why not. */
const char *upgrade_budgets_check_reboot(struct upgrade_budgets *b);

#endif
