/*
 * The owner restores a Backup's file into an empty data directory on the workstation, as after the
 * loss of the control plane. The original cluster keeps running.
 *
 * Invariants: the restore says that revocations are undone, and the new cluster puts its state
 * under no name that a backup of the original may have.
 */
#ifndef TESTS_SIM_CLUSTER_CLONE_H
#define TESTS_SIM_CLUSTER_CLONE_H

void clone_from_backup(void);

#endif
