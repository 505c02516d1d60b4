/*
 * Operations on the disks of `storage.data_disks`. Both take the disks from the supervisor's
 * settings, so their caller cannot select one.
 */
#ifndef INIT_OPERATIONS_DATA_DISKS_H
#define INIT_OPERATIONS_DATA_DISKS_H

#include "machine/init/operations/operations.h"

/* Writes to no configured data disk. Result: {disks}, as status.dataDisks of a NodeMachine. A disk
 * has `due: true` if the next operation has a step to take, which `phase` then names. The steps of
 * a mirror differ in `step`.
 * Arguments, if any: {former: {NAME: ID}}, the former disks of machine/install/data_disk_choice.h.
 * It stores them first, also for names that are not configured yet. */
int operation_data_disks_status(struct operation_call *call, struct err *err) MUST_CHECK;
/* Takes the step that is due for one disk, if any. Arguments: {name}. Result: {reason, message} if
 * it deserves an event. -E_EXISTS: the disk is not blank after all; -E_BUSY: try again soon. */
int operation_data_disk_prepare(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
