/* A TCP listener that responds to SYNs but completes no handshake, and so has nothing to accept. */
#ifndef KERNEL_GLUE_ABI_SYN_FILTER_H
#define KERNEL_GLUE_ABI_SYN_FILTER_H

#include "lib/base/err.h"

/* Before listen. -E_* by errno, which is left set. */
int syn_filter_attach(int fd) MUST_CHECK;

#endif
