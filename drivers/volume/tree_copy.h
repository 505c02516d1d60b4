/*
 * Makes a directory tree equal to one that pods control, and may be changing. If nothing changes it
 * during a pass, the copy is exact, whatever happened during earlier ones. It follows no link,
 * opens no device, and leaves out sockets and mount points. It blocks.
 *
 * A pass keeps its state on the disk, so its memory does not depend on the tree:
 *
 *  - The index is a directory with a hard link to the copy of each file, named after the source's
 *    inode. So hard links are kept, and a file that was renamed is not copied again.
 *  - A copy's atime is the ctime that its source had when it was read, if each later change will
 *    alter that. A file whose ctime still equals it is not read again.
 */
#ifndef DRIVERS_VOLUME_TREE_COPY_H
#define DRIVERS_VOLUME_TREE_COPY_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

enum { TREE_COPY_DEPTH_MAX = 500 };

struct tree_copy {
    int from_fd, to_fd;
    int index_fd; /* empty at first; on the mount and in the quota project of to_fd */
    bool last;    /* no pass follows */
    /* As in file_copy.h; also called for each entry. */
    int (*step)(void *ctx, int64_t bytes, struct err *err);
    void *ctx;
};

/* After a failure the copy is useless. The message names the file. */
int tree_copy_pass(const struct tree_copy *how, struct err *err) MUST_CHECK;

#endif
