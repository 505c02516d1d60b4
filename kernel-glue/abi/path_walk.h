/*
 * Walks a directory tree that a pod may have written, and may still change. It works at any depth,
 * reads each directory once, and keeps about PATH_WALK_OPEN_LEVELS descriptors open. It follows no
 * symbolic link and enters no other mount. A directory that disappears is skipped.
 */
#ifndef KERNEL_GLUE_ABI_PATH_WALK_H
#define KERNEL_GLUE_ABI_PATH_WALK_H

#include "kernel-glue/abi/path.h"

enum { PATH_WALK_ENTER = 1, PATH_WALK_OPEN_LEVELS = 32 };

struct path_walk { /* a negative result of a callback ends the walk */
    /* For each entry below the top. Returns PATH_WALK_ENTER to walk it too, later; otherwise 0. */
    int (*visit)(void *ctx, int dir_fd, const char *name);
    /* Optional: after all that is in such an entry. `before`: its status when it was entered. */
    int (*leave)(void *ctx, int dir_fd, const char *name, const struct stat *before);
    /* Optional: whether to skip a directory that cannot be read with this errno. */
    bool (*skips)(int error);
    void *ctx;
};

/* -E_* by errno. A directory that is moved meanwhile may be missed, or walked twice. */
int path_walk(int dir_fd, const char *path, const struct path_walk *how) MUST_CHECK;

#endif
