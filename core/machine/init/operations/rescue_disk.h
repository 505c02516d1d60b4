/*
 * The disk of a node, as an installer in memory opens it for the rescue page.
 *
 *   chosen --a login--> read-only --a restore or reinstallation--> writable
 *      ^--------------------'----------an installation--------------'
 *
 * While it is read-only, nothing is written to it, so its journal is not replayed. Each operation
 * holds a lock until its process ends: shared to use the mount, and exclusive to change it.
 */
#ifndef INIT_OPERATIONS_RESCUE_DISK_H
#define INIT_OPERATIONS_RESCUE_DISK_H

#include "lib/port/machine_operation.h"
#include "machine/init/operations/operations.h"

/* Of the disks that hold a node, the first that was part of a cluster, or else the first.
 * *ret_path is NULL if there is none. devices ends with NULL. */
int rescue_disk_choose(const char *const *devices, const char **ret_path,
                       struct err *err) MUST_CHECK;
/* The chosen one, in the arena; or NULL. */
const char *rescue_disk_path(struct arena *a);
/* For an installation: -E_BUSY if the rescue page is using it. The second also unmounts all. */
int rescue_disk_check_idle(struct err *err) MUST_CHECK;
int rescue_disk_release(struct err *err) MUST_CHECK;

/* Before every operation. For one of the rescue port on an installer, it sets on_installer, and
 * makes data_dir and stored_format those of the node. A partition that cannot be mounted leaves
 * data_dir empty. -E_UNSUPPORTED: this release cannot read the node's stored format. */
int rescue_disk_enter(struct operation_call *call, enum machine_operation operation,
                      struct err *err) MUST_CHECK;
/* Changes the kind of the operation's lock. */
int rescue_disk_lock(struct operation_call *call, bool exclusive, struct err *err) MUST_CHECK;
/* Mounts it again, which replays the journal, and leaves the lock exclusive. With may_check, e2fsck
 * repairs its errors. */
int rescue_disk_make_writable(struct operation_call *call, bool may_check,
                              struct err *err) MUST_CHECK;
/* Its keelson.yaml, in the arena. -E_NOT_FOUND: the ESP has none. */
int rescue_disk_read_config(struct arena *a, struct str *ret_text, struct err *err) MUST_CHECK;

/* Also on a node whose own disk is read-only: mounts its data disk of that name, read-only. */
int rescue_disk_mount_data(struct operation_call *call, const char *name, const char *mount_point,
                           struct err *err) MUST_CHECK;
/* Whether that has mounted a half of a mirror that is not known to be current. */
bool rescue_disk_may_be_old(struct operation_call *call, const char *name);

#endif
