/*
 * One step of a volume job (drivers/restic/restic.h). The input is the supervisor's `outbound`
 * settings, if there are any.
 *
 * The arguments are a job of controlplane/api/machine/volume_job_route.c: backup, cluster,
 * memoryMiB, keep, the target (s3, disk or hostPath) and secrets. The node adds `node`, `keepBytes`
 * of the system disk, `diskPath` if the target is a data disk, and an `action`:
 *
 *   open     hasBackups: the repository must exist already if its disk may not be mounted
 *   backup   path, namespace, claim, volume, sizeBytes, live, copiedSeconds, time, attempt, retry,
 *            force           -> snapshot, sizeBytes, addedBytes, warning, sameDisk
 *   commit   snapshots, time, retry, incomplete
 *   expire   time, restoring forgets what `keep` no longer needs, except for the snapshots that are
 *                            keys of `restoring`, and then frees unused space; with `retry`, always
 *   verify   part, parts, stored
 *                            -> damaged, warning. It reads that part of the data, from 1; parts 0:
 *                            none. Damage is no failure: the warning describes it, and what is lost
 *                            has left the index, so that a backup with `force` stores it again.
 *                            A backup of `stored` that is gone (restic_backups_lost) is damage too
 *   list     namespace, claim
 *                            -> points, as restic_points gives them; none if the target can be read
 *                            and has no such repository
 *   restore  snapshot, namespace, claim, part, path, sizeBytes, make, encryption
 *                            -> warning
 *   stop     lane            "read" or "write". Returns once that lane's step has failed and its
 *                            processes have ended or been killed. It misses one that is only just
 *                            starting. It needs no other argument
 *
 * `list` and `restore` are the read lane, and the others the write lane. One step of each lane can
 * run at a time: -E_BUSY. A step that makes no progress for some minutes fails with -E_TIMEOUT and
 * restic's last complaint.
 *
 * Each lane keeps restic's cache between steps. A failure, `expire`, `verify` and `stop` remove it,
 * so the node also stops a lane that has become idle. `expire` can fail on a damaged repository
 * until `verify` has repaired it. `parts` is at most 256. `hasBackups` also applies to `list`.
 *
 * `attempt` is 16 hexadecimal digits, the same for the volumes of one copy. A restore changes
 * nothing that pods see: it fills the volume's staging directory, for
 * node/kubelet/volumes/replaced.h.
 */
#ifndef INIT_OPERATIONS_RESTIC_H
#define INIT_OPERATIONS_RESTIC_H

#include "machine/init/operations/operations.h"

int operation_restic(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
