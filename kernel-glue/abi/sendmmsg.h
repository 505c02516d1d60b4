/* sendmmsg(2) itself: musl's is a loop of single calls. The padding in each head must be zero. */
#ifndef KERNEL_GLUE_ABI_SENDMMSG_H
#define KERNEL_GLUE_ABI_SENDMMSG_H

#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static inline long sendmmsg_at_once(int fd, struct mmsghdr *heads, size_t count)
{
    return syscall(SYS_sendmmsg, fd, heads, count, MSG_NOSIGNAL);
}

#endif
