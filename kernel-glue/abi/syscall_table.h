/* The system calls of each architecture by name, from the kernel's headers (syscall_names.sh). */
#ifndef KERNEL_GLUE_ABI_SYSCALL_TABLE_H
#define KERNEL_GLUE_ABI_SYSCALL_TABLE_H

#include "lib/base/str.h"
#include "lib/port/seccomp_profile.h"

/* A call's index is its number, made small enough for an array. From SYSCALL_OWN_FIRST on are the
 * calls that only x32 or 32-bit arm has. No call has the last index. */
enum { SYSCALL_OWN_FIRST = 512, SYSCALL_INDEXES = 576, SYSCALL_X32_BIT = 0x40000000 };

/* -1: the architecture lacks it. */
int syscall_index(struct str name, enum seccomp_architecture architecture);
/* What a filter sees. It ascends with the index. */
uint32_t syscall_number(unsigned index, enum seccomp_architecture architecture);
/* AUDIT_ARCH_* */
uint32_t syscall_audit_architecture(enum seccomp_architecture architecture);
/* Of this program's architecture. Safe in a signal handler. */
const char *syscall_name(int number);

#endif
