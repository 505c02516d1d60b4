/* Keeps pods from the bare mount point of an existing disk (lib/port/existing_disk.h). */
#ifndef DRIVERS_VOLUME_EXISTING_DISK_PATH_H
#define DRIVERS_VOLUME_EXISTING_DISK_PATH_H

#include "lib/base/err.h"

/* fd: what path has led to, or -1 before it is opened. 0 for a path that is on no existing disk.
 * -E_UNAVAILABLE: the disk is not mounted; -E_FORBIDDEN: a symbolic link on it leads off it. */
int existing_disk_path_check(const char *path, int fd, struct err *err) MUST_CHECK;

#endif
