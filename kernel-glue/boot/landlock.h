/*
 * Limits the files that this process can open, create and remove, with landlock(7). Descriptors
 * that are open, or are received later, are not affected. Since Linux 6.12 it also blocks signals
 * and abstract Unix sockets to other processes.
 */
#ifndef KERNEL_GLUE_BOOT_LANDLOCK_H
#define KERNEL_GLUE_BOOT_LANDLOCK_H

#include <stdbool.h>

#include "lib/base/err.h"

/* It needs Linux 5.19: before, no file could be moved between directories. */
bool landlock_is_available(void);
/* groups: enum path_group. dir_fd: a directory that the process may change, or -1. The process must
 * have one thread, and no_new_privs. Does nothing if Landlock is not available. */
int landlock_apply(unsigned groups, int dir_fd, struct err *err) MUST_CHECK;

#endif
