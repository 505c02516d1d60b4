/*
 * SPDX-License-Identifier: Apache-2.0 OR GPL-2.0-or-later
 *
 * Keeps pasta from offering a pod a TCP window that its socket to the outside has no room for. It
 * discards what does not fit, and the pod's retransmission timeout then doubles with each window,
 * so that an upload stalls. image/libraries/pasta.mk links pasta's calls to these two functions.
 */
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

enum {
    WINDOW_MIN_BYTES = 16 * 1024,
    WINDOW_MAX_BYTES = 1024 * 1024, /* fits the tap's queue of 1,000 packets */
    /* For a nearer peer, pasta acknowledges data before the peer has, and then does not notice when
     * the buffer has room again. */
    RTT_MIN_US = 100,
};

int real_socket(int domain, int type, int protocol) __asm__("__real_socket");
int real_getsockopt(int fd, int level, int name, void *value,
                    socklen_t *size) __asm__("__real_getsockopt");
int open_socket(int domain, int type, int protocol) __asm__("__wrap_socket");
int get_option(int fd, int level, int name, void *value,
               socklen_t *size) __asm__("__wrap_getsockopt");

/* The kernel enlarges only a buffer that has been full. It limits this one to net.core.wmem_max. */
int open_socket(int domain, int type, int protocol)
{
    const int fd = real_socket(domain, type, protocol);
    if (fd >= 0 && protocol == IPPROTO_TCP)
        setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){2 * WINDOW_MAX_BYTES}, sizeof(int));
    return fd;
}

static void limit_window(int fd, struct tcp_info *info)
{
    int buffer_bytes, queued_bytes;
    if (real_getsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, &(socklen_t){sizeof(int)}) < 0 ||
        ioctl(fd, TIOCOUTQ, &queued_bytes) < 0)
        return;
    int room = buffer_bytes / 4 * 3 - queued_bytes; /* the rest is for the kernel's bookkeeping */
    if (room > WINDOW_MAX_BYTES)
        room = WINDOW_MAX_BYTES;
    if (room < WINDOW_MIN_BYTES)
        room = 0;
    if (info->tcpi_snd_wnd > (unsigned)room)
        info->tcpi_snd_wnd = (unsigned)room;
    if (info->tcpi_min_rtt < RTT_MIN_US)
        info->tcpi_min_rtt = RTT_MIN_US;
}

int get_option(int fd, int level, int name, void *value, socklen_t *size)
{
    const int rc = real_getsockopt(fd, level, name, value, size);
    if (rc == 0 && level == IPPROTO_TCP && name == TCP_INFO &&
        *size > offsetof(struct tcp_info, tcpi_snd_wnd))
        limit_window(fd, value);
    return rc;
}
