/* See lib/port/message_socket.h. */
#include "lib/port/message_socket.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/assert.h"

union control {
    struct cmsghdr head;
    char space[CMSG_SPACE(sizeof(int) * LIMIT_IMSG_FDS)];
};

int message_socket_send(int sock, struct str head, struct str tail, const int *fds,
                        unsigned fd_count)
{
    union control control;
    struct iovec iov[] = {{(char *)head.p, head.n}, {(char *)tail.p, tail.n}};
    struct msghdr h = {.msg_iov = iov, .msg_iovlen = tail.n ? 2 : 1};
    ASSERT(fd_count <= LIMIT_IMSG_FDS);
    if (fd_count) {
        memset(&control, 0, sizeof control);
        h.msg_control = control.space;
        h.msg_controllen = CMSG_SPACE(sizeof(int) * fd_count);
        struct cmsghdr *c = CMSG_FIRSTHDR(&h);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof(int) * fd_count);
        memcpy(CMSG_DATA(c), fds, sizeof(int) * fd_count);
    }
    ssize_t n;
    do
        n = sendmsg(sock, &h, MSG_NOSIGNAL);
    while (n < 0 && errno == EINTR);
    return n < 0 ? -err_from_errno(errno) : 0;
}

static unsigned take_fds(struct msghdr *h, int fds[LIMIT_IMSG_FDS])
{
    unsigned taken = 0;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(h); c; c = CMSG_NXTHDR(h, c)) {
        if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
            continue;
        size_t count = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
        for (size_t i = 0; i < count; i++) {
            int fd;
            memcpy(&fd, CMSG_DATA(c) + i * sizeof fd, sizeof fd);
            if (taken < LIMIT_IMSG_FDS)
                fds[taken++] = fd;
            else
                close(fd);
        }
    }
    return taken;
}

int message_socket_receive(int sock, void *buffer, size_t size, int ret_fds[LIMIT_IMSG_FDS],
                           struct received_message *ret_message)
{
    union control control;
    struct iovec iov = {buffer, size};
    struct msghdr h = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = control.space,
                       .msg_controllen = sizeof control.space};
    ssize_t n;

    /* If the peer left a message unread, Linux reports ECONNRESET once, ahead of what it sent. */
    do
        n = recvmsg(sock, &h, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    while (n < 0 && (errno == EINTR || errno == ECONNRESET));
    if (n < 0)
        return -err_from_errno(errno);
    const unsigned fd_count = take_fds(&h, ret_fds);
    if (n == 0) { /* or an empty message, which can have descriptors */
        for (unsigned i = 0; i < fd_count; i++)
            close(ret_fds[i]);
        return -E_CLOSED;
    }
    *ret_message = (struct received_message){.size_bytes = (size_t)n,
                                             .fd_count = fd_count,
                                             .truncated = h.msg_flags & MSG_TRUNC,
                                             .fds_truncated = h.msg_flags & MSG_CTRUNC};
    return 0;
}

void message_socket_set_send_buffer(int sock, int size_bytes)
{
    (void)setsockopt(sock, SOL_SOCKET, SO_SNDBUF, &size_bytes, sizeof size_bytes);
}
