/* Reading /sys: attributes, and the entries of a directory in a stable order. */
#ifndef DRIVERS_BOOT_SYSFS_H
#define DRIVERS_BOOT_SYSFS_H

#include "lib/base/arena.h"
#include "lib/base/str.h"

/* The file's bytes, up to a page; empty if it cannot be read. */
struct str sysfs_bytes(struct arena *a, const char *dir, const char *name);
/* The same without surrounding white space, terminated. */
const char *sysfs_text(struct arena *a, const char *dir, const char *name);
/* The paths that match a shell pattern, in sorted order and with symbolic links resolved. Ends with
 * NULL; is empty when out of memory. */
const char *const *sysfs_list(struct arena *a, const char *pattern);
/* What follows the last '/'. */
const char *sysfs_name(const char *path);

/* Whether a disk, given by its resolved directory, is attached over the network: iSCSI, NVMe over
 * fabrics, RBD or NBD. Such a disk belongs to a storage driver, and reading it can hang. */
bool disk_is_remote(const char *dir);

#endif
