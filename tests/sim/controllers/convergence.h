/*
 * What must come to hold once faults and users have stopped. Each workload has exactly its pods,
 * which run, and nothing outlives its owner. Statuses, quotas and disruption budgets are exact.
 * Endpoints and EndpointSlices have exactly the ready pods. Jobs are complete, and count each pod
 * once. Claims and volumes are bound one to one.
 */
#ifndef TESTS_SIM_CONTROLLERS_CONVERGENCE_H
#define TESTS_SIM_CONTROLLERS_CONVERGENCE_H

void convergence_await(void);

#endif
