/*
 * Invariant: no volume data is lost unless the owner has asked for it.
 *
 * A container appends a row to its local volume when it starts and when it is told to stop. A
 * ledger outside the machines has a copy.
 */
#ifndef TESTS_SIM_CLUSTER_VOLUMES_H
#define TESTS_SIM_CLUSTER_VOLUMES_H

#include "tests/sim/runtime/host/containers.h"

void volumes_write_row(int machine, const struct fake_container *c);
void volumes_check_removal(int machine, const char *directory);
/* A deleted volume that is kept must have its rows if a restore brings it back. */
void volumes_check_move(int machine, const char *directory, enum deleted_volume_action action);

void volumes_give_up(int machine); /* its disk is about to be wiped */
/* The owner asks for the deletion of this pod's volume, or has taken that back in time. */
void volumes_allow_deletion(const char *pod, bool allowed);
/* Deletes the claims whose data the owner has given up, and their pods, as the manual says. */
const char *volumes_start_empty(void);
const char *volumes_converged(void);

#endif
