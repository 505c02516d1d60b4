/*
 * Drops a process's rights for good, before it reads its first byte from outside. A process that
 * was not started by root keeps its user, and still gets the rest.
 */
#ifndef KERNEL_GLUE_BOOT_CONFINE_H
#define KERNEL_GLUE_BOOT_CONFINE_H

#include "lib/base/err.h"
#include "lib/port/confinement.h"

/* For every process, confined or not: its name of at most 15 characters, no core dumps, and
 * RLIMIT_NOFILE unless that is 0. */
void confine_set_limits(const char *name, uint64_t max_files);
/* User, capabilities and no_new_privs; then Landlock and seccomp. dir_fd: the directory that the
 * process may change, or -1. It must have one thread. After a failure it must exit. */
int confine_apply(const struct confine *c, int dir_fd, struct err *err) MUST_CHECK;
/* The first half alone, for a process that does not have its directory yet. */
int confine_drop_privileges(const struct confine *c, struct err *err) MUST_CHECK;
/* The second half. */
int confine_restrict(const struct confine *c, int dir_fd, struct err *err) MUST_CHECK;

#endif
