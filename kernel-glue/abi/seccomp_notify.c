/* See seccomp_notify.h. */
#include "kernel-glue/abi/seccomp_notify.h"

#include <errno.h>
#include <linux/seccomp.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

int seccomp_notify_receive(int listener_fd, struct seccomp_call *ret_call)
{
    struct seccomp_notif n = {0};
    if (syscall(SYS_ioctl, listener_fd, SECCOMP_IOCTL_NOTIF_RECV, &n) < 0)
        return -err_from_errno(errno);
    *ret_call = (struct seccomp_call){.id = n.id, .thread = (pid_t)n.pid, .number = n.data.nr};
    for (size_t i = 0; i < SECCOMP_ARGUMENTS; i++)
        ret_call->arguments[i] = n.data.args[i];
    return 0;
}

void seccomp_notify_return(int listener_fd, const struct seccomp_call *call, int64_t result)
{
    const struct seccomp_notif_resp response = {
        .id = call->id, .val = result < 0 ? 0 : result, .error = result < 0 ? (int)result : 0};
    (void)syscall(SYS_ioctl, listener_fd, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

void seccomp_notify_continue(int listener_fd, const struct seccomp_call *call)
{
    const struct seccomp_notif_resp response = {.id = call->id,
                                                .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    (void)syscall(SYS_ioctl, listener_fd, SECCOMP_IOCTL_NOTIF_SEND, &response);
}
