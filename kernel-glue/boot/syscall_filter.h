/*
 * The seccomp filter of Keelson's own processes. A call outside the filter fails with EPERM, and
 * the first attempt of each is logged as the error "system call NAME is not allowed".
 *
 * Calls are listed by name, so a name that an architecture lacks is skipped.
 */
#ifndef KERNEL_GLUE_BOOT_SYSCALL_FILTER_H
#define KERNEL_GLUE_BOOT_SYSCALL_FILTER_H

#include "lib/base/err.h"

/* groups: enum syscall_group. The process must have one thread, and no_new_privs. */
int syscall_filter_apply(unsigned groups, struct err *err) MUST_CHECK;

#endif
