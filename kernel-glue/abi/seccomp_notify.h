/* The listener of a seccomp filter, which performs system calls in place of the filtered process
 * (seccomp_unotify(2), Linux 5.5). */
#ifndef KERNEL_GLUE_ABI_SECCOMP_NOTIFY_H
#define KERNEL_GLUE_ABI_SECCOMP_NOTIFY_H

#include <sys/types.h>

#include "lib/base/err.h"
#include "lib/port/seccomp_profile.h"

struct seccomp_call {
    uint64_t id;
    pid_t thread; /* in the listener's PID namespace */
    int number;   /* SYS_* */
    uint64_t arguments[SECCOMP_ARGUMENTS];
};

/* Blocks unless the listener is readable. It fails if the call has been interrupted since. */
int seccomp_notify_receive(int listener_fd, struct seccomp_call *ret_call) MUST_CHECK;

/* Both do nothing if the call has been interrupted. result: what it returns, or -errno. */
void seccomp_notify_return(int listener_fd, const struct seccomp_call *call, int64_t result);
void seccomp_notify_continue(int listener_fd, const struct seccomp_call *call);

#endif
