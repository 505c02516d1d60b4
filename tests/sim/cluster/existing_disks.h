/*
 * Disks that already hold data. OPERATION_EXISTING_DISKS is a model that sometimes fails, and there
 * is no hotplug. Invariant: each node's status comes to say whether its disk is connected, and
 * forgets one that has left the configuration.
 */
#ifndef TESTS_SIM_CLUSTER_EXISTING_DISKS_H
#define TESTS_SIM_CLUSTER_EXISTING_DISKS_H

#include "tests/sim/appliance/call.h"

bool existing_disks_serve(struct appliance_call *call); /* false: it is another operation */

/* The owner's operation: on each node a disk is mounted, pulled, returned and removed. */
void existing_disks_use(void);

#endif
