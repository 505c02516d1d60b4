/*
 * The namespace `fleet`. Each workload meets one kind of change, so that its promise can be checked
 * at every revision:
 *
 *   site     Deployment, rolled               at most one pod more, and one unavailable
 *   agent    DaemonSet, rolled                one pod for a node; at most one unavailable
 *   db       StatefulSet, rolled and scaled   a pod is created when the one before it is ready
 *   quorum   StatefulSet, evicted             its PodDisruptionBudget allows one unavailable
 */
#ifndef TESTS_SIM_CONTROLLERS_FLEET_H
#define TESTS_SIM_CONTROLLERS_FLEET_H

#include <stdint.h>

#define FLEET_API "/api/v1/namespaces/fleet/"

enum { SITE_REPLICAS = 4, QUORUM_REPLICAS = 3 };

void fleet_create(void);
void fleet_operate(int64_t duration_ns); /* about 20 of those changes */
/* Sends that many requests at once, which delete, orphan or invent objects, or falsify them. */
void fleet_scramble(int requests);

#endif
