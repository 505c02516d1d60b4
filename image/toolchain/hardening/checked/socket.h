/* See bounds.h. */
#ifndef CHECKED_SOCKET_H
#define CHECKED_SOCKET_H

#include <sys/socket.h>

#include "bounds.h"

CHECKED_ORIGINAL(recv);
CHECKED_FUNCTION ssize_t recv(int fd, void *to, size_t n, int flags)
{
    CHECKED_BYTES(to, n);
    return unchecked_recv(fd, to, n, flags);
}

CHECKED_ORIGINAL(recvfrom);
CHECKED_FUNCTION ssize_t recvfrom(int fd, void *to, size_t n, int flags, struct sockaddr *peer,
                                  socklen_t *peer_size)
{
    CHECKED_BYTES(to, n);
    return unchecked_recvfrom(fd, to, n, flags, peer, peer_size);
}

CHECKED_ORIGINAL(send);
CHECKED_FUNCTION ssize_t send(int fd, const void *from, size_t n, int flags)
{
    CHECKED_BYTES(from, n);
    return unchecked_send(fd, from, n, flags);
}

#endif
