/*
 * A directory of the data directory that is also mounted at one of upstream's paths, such as
 * /var/log/pods. Such a mount outlives the node, so a node may find that of another data directory.
 * An extended attribute tells these from the mounts of other programs, and a lock tells whether
 * their node runs.
 */
#ifndef DRIVERS_HOST_PUBLISHED_DIR_H
#define DRIVERS_HOST_PUBLISHED_DIR_H

#include <stdbool.h>

#include "lib/base/err.h"

/* Mounts own_fd at the absolute path, which is created if it is missing, unless it is there
 * already. It stays locked until this process exits. -E_BUSY: the path has files, and cover is
 * false. */
int published_dir_mount(int own_fd, const char *path, bool cover) MUST_CHECK;
/* Detaches what is mounted at the path, with all mounts below it, if it is a deleted directory or
 * that of another data directory whose node is stopped. Deletes nothing. What fails is logged. */
void published_dir_detach_stale(int own_fd, const char *path);

#endif
