/*
 * Mirrored data disks, from the configuration to the status and the findings. The operations on
 * data disks are a model that sometimes fails; tests/sim/mirrors.c has their real decisions.
 * Invariants: each node takes every step that is due, its status comes to show the members, and a
 * member that it has lost is a finding.
 */
#ifndef TESTS_SIM_CLUSTER_MIRRORS_H
#define TESTS_SIM_CLUSTER_MIRRORS_H

#include "tests/sim/appliance/call.h"

bool mirrors_serve(int machine, struct appliance_call *call); /* false: it is another operation */
void mirrors_wipe(int machine);                               /* it loses its record */

/* The owner's operation: on each node a data disk gains a mirror, a member fails and is replaced,
 * and the disk is removed. */
void mirrors_use(void);
/* The owner acknowledges the findings about lost members, which a restore can bring back. */
const char *mirrors_converged(void);

#endif
