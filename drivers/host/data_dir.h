/* The data directory of a Linux host, whose permissions containers see in their root and volumes.
 */
#ifndef DRIVERS_HOST_DATA_DIR_H
#define DRIVERS_HOST_DATA_DIR_H

#include "lib/base/err.h"

/*
 * Opens it, also through a symbolic link, and creates it if it is missing. Removes the default ACL
 * and the set-group-ID bit that Keelson's directories have inherited from its parent, and restores
 * the permissions that a umask took from those of release 0.3.0. The content of volumes and images
 * is not touched. It is locked until the process exits or executes. -E_BUSY: another has locked it.
 */
int data_dir_open(const char *path, int *ret_fd, struct err *err) MUST_CHECK;

#endif
