/*
 * The default system call filter of containers, as Docker and containerd choose it: what is known
 * to be harmless is allowed, a few calls when the container has the capability for them, all else
 * fails with EPERM (clone3 with ENOSYS, so that libc falls back to clone, whose flags a filter can
 * see). Built here as classic BPF for x86-64 and i386 (x32 is refused), or for arm64 and arm.
 * And the filter of a profile that is given in full.
 */
#ifndef KERNEL_GLUE_ABI_SECCOMP_H
#define KERNEL_GLUE_ABI_SECCOMP_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/port/seccomp_profile.h"

/* Appends the program for a container that is bounded by these capabilities. */
int seccomp_default_filter(uint64_t capabilities, struct buf *out) MUST_CHECK;
/* Appends the program of a profile. Names that an architecture does not have are passed over; a call of
 * an architecture that the profile does not name kills. -E_LIMIT: too long for the kernel. */
int seccomp_profile_filter(const struct seccomp_profile *p, struct buf *out, struct err *err) MUST_CHECK;
/* What seccomp_install needs for it. */
unsigned seccomp_profile_flags(const struct seccomp_profile *p);
/* Puts such a program in force for the calling process. 0, or the listener of a profile that notifies. */
int seccomp_install(struct str program, unsigned flags) MUST_CHECK;

#endif
