/*
 * Directories of the machine that outlive pods: created for a claim, or there before. Those for
 * claims lie directly in the node's own directory of volumes, or in that of a data disk
 * (port/data_disk.h).
 */
#ifndef DRIVERS_VOLUME_LOCAL_H
#define DRIVERS_VOLUME_LOCAL_H

#include "lib/port/runtime.h"

struct local_volumes { /* DATA/volumes */
    int fd;
    const char *path;
};

/* Whether a volume lies there. Any other path is a user's, on which a call may hang. */
bool local_volume_is_own(const struct local_volumes *own, const char *path);

/*
 * Opens the directory of a RUNTIME_VOLUME_PATH. If it is missing, a deleted volume of that name is
 * restored (deleted.h), or else with v->make it is created, durably.
 * No restore or import runs while a pod uses the volume, so a pod's call gives up what one has staged.
 * One for a claim holds at most v->size_limit_bytes, if its file system has project quotas.
 * -E_NOT_FOUND; -E_INVALID: it is no directory; -E_UNAVAILABLE: its data disk is absent;
 * -E_PERM: it is locked, or cannot be encrypted yet (encryption.h).
 */
int local_volume_open(const struct local_volumes *own, const struct runtime_volume *v, int *ret_fd,
                      struct err *err) MUST_CHECK;
/* Opens a new, empty directory that is to replace the volume of a claim: its path with
 * REPAIR_IMPORT_SUFFIX. It is encrypted if the volume is, or is to be. */
int local_volume_open_staging(const struct local_volumes *own, const struct runtime_volume *v,
                              int *ret_fd, struct err *err) MUST_CHECK;

enum { LOCAL_VOLUME_CLAIM_BYTES = 320 };
/* The claim, NAMESPACE/NAME, for which a pod has last used the open directory. It is recorded there
 * as an extended attribute, for when there is no API. False: it is unknown. */
bool local_volume_claim(int fd, char ret_claim[LOCAL_VOLUME_CLAIM_BYTES]);

/* Opens the directory that holds the volume of a claim. -E_INVALID for any other path. */
int local_volume_open_parent(const struct local_volumes *own, const char *path, int *ret_fd,
                             struct err *err) MUST_CHECK;

/* Removes the volume of a claim, durably. 0 also if there is none, unless its data disk is absent. */
int local_volume_remove(const struct local_volumes *own, const char *path,
                        struct err *err) MUST_CHECK;

#endif
