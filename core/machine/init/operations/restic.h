/*
 * One step of a volume backup or restore (drivers/restic/restic.h). The input is the supervisor's
 * `outbound` settings, if there are any. -E_BUSY while another step runs on this node.
 *
 * The arguments are a job of controlplane/api/machine/volume_job.c, with `node`, with `keepBytes`
 * of the system disk, with `diskPath` if the target is a data disk, and with an `action`:
 *
 *   open
 *   backup   path, namespace, claim, volume, live, copiedSeconds
 *                            -> snapshot, sizeBytes, addedBytes, warning, sameDisk
 *   commit   snapshots, incomplete, retry, forget   -> warning
 *   restore  path, sizeBytes, make, encryption      -> time
 *
 * A restore of a whole volume fills the staging directory of an import, for
 * OPERATION_FINISH_IMPORT. A `part` is staged inside the volume, because a directory cannot leave
 * its project quota, and replaced at once.
 */
#ifndef INIT_OPERATIONS_RESTIC_H
#define INIT_OPERATIONS_RESTIC_H

#include "machine/init/operations/operations.h"

int operation_restic(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
