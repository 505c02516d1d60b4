/*
 * Writes a directory tree as an archive (port/volume_archive.h), with owners, modes, times, hard
 * links, holes, and the extended attributes that unpack.h restores. It follows no link and enters
 * no mount. Its memory is bounded. It blocks.
 */
#ifndef DRIVERS_REPAIR_PACK_H
#define DRIVERS_REPAIR_PACK_H

#include "base/err.h"

enum {
    PACK_DEPTH_MAX = 500,
    /* For the names of files whose other hard links are still to come. Past it, they are copied. */
    PACK_LINKS_MAX_BYTES = 32 * 1024 * 1024,
};

/* After a failure, what has been written has no trailer. */
int pack_directory(int dir_fd, int out_fd, struct err *err) MUST_CHECK;

#endif
