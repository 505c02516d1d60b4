/*
 * Which of a node's files can be listed, read and removed through the API. A path must lie in one
 * of these roots:
 *
 *   DATA/volumes/NAME           a local volume
 *   .../keelson-ID/NAME         one on a data disk
 *   MOUNT-POINT/lost+found      of DATA, or of a data disk
 *   /mnt, /var, /usr/local ...  on the appliance, what host_paths.h mounts from DATA/host
 *
 * The last kind is opened below DATA/host, where the mounts of the running system do not appear.
 * A Linux host has no such directory. Its hostPaths cannot be told from its own files, such as its
 * keys, so none of them is a root.
 */
#ifndef DRIVERS_REPAIR_LOCATION_H
#define DRIVERS_REPAIR_LOCATION_H

#include <limits.h>
#include <stdbool.h>

#include "lib/base/err.h"

struct location {
    char path[PATH_MAX]; /* absolute, without doubled slashes and a final one */
    const char *below;   /* the end of `path`, relative to the root; "" for the root itself */
    int root_fd;
    bool is_replica; /* the root is a copy of a replicated volume */
};

/* -E_INVALID: the path is relative or has ".."; -E_FORBIDDEN: it lies in no root. */
int location_open(struct location *l, const char *data_dir, bool appliance, const char *path,
                  struct err *err) MUST_CHECK;
void location_close(struct location *l); /* also after a failure */

/* Opens a path relative to the root, "" for the root. Follows no link, and enters no mount. */
int location_open_below(const struct location *l, const char *below, int flags, int *ret_fd,
                        struct err *err) MUST_CHECK;

#endif
