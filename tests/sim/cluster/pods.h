/*
 * Invariants of the containers that really run, whatever the API says:
 *
 *  1. There is one running pod for each namespace and name.
 *  2. A running pod has its object.
 *  3. Planned work leaves `web` the serving pods that its PodDisruptionBudget requires.
 */
#ifndef TESTS_SIM_CLUSTER_PODS_H
#define TESTS_SIM_CLUSTER_PODS_H

#include "tests/sim/runtime/host/containers.h"

void pods_observe(void); /* checks 1 and 3 at each start and signal from now on */
const char *pods_check_objects(void);
const char *pods_have_stopped(int machine, const char *node); /* those that are bound to it */
/* The API's pods are those of the runtimes, and nothing is left of others. */
const char *pods_converged(void);

/* Unplanned disruptions */
void pods_power_off(int machine);
void pods_crash_one(int machine);

#endif
