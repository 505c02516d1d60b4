/* fsGroup for persistent volumes, as upstream's SetVolumeOwnership. */
#ifndef DRIVERS_VOLUME_OWNERSHIP_H
#define DRIVERS_VOLUME_OWNERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

struct ownership {
    int64_t group;      /* -1: nothing is done */
    bool once;          /* nothing is done if the root has the group and its permissions already */
    bool read_only;     /* the group gets no write permission */
    uint64_t *progress; /* incremented for each file */
};

/* Gives the tree to the group, and sets the setgid bit of its directories. Enters no other mount.
 * Files that the file system refuses to change are skipped, as on an NFS export with root_squash.
 * Takes as long as there are files. */
int ownership_apply(int dir_fd, const struct ownership *how) MUST_CHECK;

#endif
