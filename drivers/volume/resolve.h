/*
 * hostPaths and subPaths, resolved as the kubelet resolves them: symbolic links mean what they mean
 * on the node. Both may hang with a user's file system, so they run in a worker.
 * Descriptors are O_PATH.
 */
#ifndef DRIVERS_VOLUME_RESOLVE_H
#define DRIVERS_VOLUME_RESOLVE_H

#include <stdbool.h>

#include "lib/base/err.h"

/* create: a missing path becomes a directory, unless a dangling link leads to it. */
int resolve_host_path(const char *path, bool create, int *ret_fd, struct err *err) MUST_CHECK;

/* sub is relative, without "." and "..". It must lead to a place inside the volume. If it is
 * missing, it becomes a directory with the mode and owner of the volume's root. */
int resolve_sub_path(int volume_fd, const char *sub, int *ret_fd, struct err *err) MUST_CHECK;

#endif
