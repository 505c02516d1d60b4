/* What an owner does with the data of volumes. volumes.h checks the data. */
#ifndef TESTS_SIM_CLUSTER_VOLUME_OPERATIONS_H
#define TESTS_SIM_CLUSTER_VOLUME_OPERATIONS_H

void volume_operations_prepare(void); /* creates the Backup that volume_restore reads */

void volume_back_up(void);
void volume_restore(void);
void volume_clone(void);
void volume_undelete(void);

void volume_restore_of(const char *pod);
void volume_clone_into(const char *class);

#endif
