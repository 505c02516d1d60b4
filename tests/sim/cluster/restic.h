/*
 * A model of OPERATION_RESTIC and of the exchange that ends a restore. The repositories are
 * outside the machines, like a bucket, and keep every snapshot.
 *
 * Invariants: a repository's password never changes, and a snapshot holds rows that its volume had.
 */
#ifndef TESTS_SIM_CLUSTER_RESTIC_H
#define TESTS_SIM_CLUSTER_RESTIC_H

#include "tests/sim/appliance/call.h"

bool restic_serve(int machine, struct appliance_call *call); /* false: it is another operation */
bool restic_has_backup(const char *backup, const char *namespace, const char *claim);

#endif
