/*
 * Volumes of a pod, each a directory below DATA/pods/<uid>/volumes.
 *
 * Files of a configMap, secret, projected or downwardAPI volume are laid out as upstream's
 * AtomicWriter does: `..data` -> `..<time>`, and for each first path component a link through
 * `..data`, so that an update becomes visible at once or not at all.
 */
#ifndef DRIVERS_VOLUME_VOLUME_H
#define DRIVERS_VOLUME_VOLUME_H

#include "lib/port/runtime.h"

/* Makes or updates the volume below volumes_fd. *progress is incremented for each file. */
int volume_set(int volumes_fd, const struct runtime_volume *v, uint64_t *progress, struct err *err) MUST_CHECK;
bool volume_is_mounted(int volumes_fd, const char *name);
/* Makes the volume of a detached mount, which stays the caller's to close. */
int volume_attach(int volumes_fd, const char *name, int mount_fd, struct err *err) MUST_CHECK;
/* Unmounts all that is stacked at name, without entering it. lazily: also if it is in use. Sets errno. */
int volume_unmount(int dir_fd, const char *name, bool lazily) MUST_CHECK;
/* hostPath: checks, or makes, what type asks for. May hang with the path's file system. */
int volume_host_path(const char *path, const char *type, bool make_parents, struct err *err) MUST_CHECK;

#endif
