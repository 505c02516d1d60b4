/* Mounts a file system that another machine has made. It is never repaired. */
#ifndef DRIVERS_BOOT_FOREIGN_FS_H
#define DRIVERS_BOOT_FOREIGN_FS_H

#include <stdbool.h>

#include "lib/base/err.h"

#define FOREIGN_FS_HIBERNATED                                                                    \
    "Windows is hibernated, or has not released it. Shut Windows down without Fast Startup, or " \
    "set writable: false"

/*
 * type: ext4, xfs, btrfs, exfat or ntfs. Unless it is writable, no byte of the device changes, and
 * a journal is not replayed. The device is claimed until the last mount of it is gone.
 * -E_CONFLICT: the device is in use, or Windows is hibernated on a writable one.
 */
int foreign_fs_mount(const char *device, const char *type, const char *where, bool writable,
                     struct err *err) MUST_CHECK;

#endif
