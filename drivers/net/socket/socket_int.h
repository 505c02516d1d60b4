/* What the files of this driver share: the kernel's form of addresses, and opening sockets. */
#ifndef DRIVERS_NET_SOCKET_SOCKET_INT_H
#define DRIVERS_NET_SOCKET_SOCKET_INT_H

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/err.h"
#include "lib/port/net.h"

union address {
    struct sockaddr any;
    struct sockaddr_in in4;
    struct sockaddr_in6 in6;
};

static inline socklen_t to_kernel(const struct net_addr *a, union address *k)
{
    memset(k, 0, sizeof *k);
    if (a->family == 6) {
        k->in6.sin6_family = AF_INET6;
        k->in6.sin6_port = htons(a->port);
        k->in6.sin6_scope_id = a->scope;
        memcpy(&k->in6.sin6_addr, a->ip, 16);
        return sizeof k->in6;
    }
    k->in4.sin_family = AF_INET;
    k->in4.sin_port = htons(a->port);
    memcpy(&k->in4.sin_addr, a->ip, 4);
    return sizeof k->in4;
}

static inline void from_kernel(const union address *k, struct net_addr *a)
{
    *a = (struct net_addr){0};
    if (k->any.sa_family == AF_INET6) {
        a->family = 6;
        a->port = ntohs(k->in6.sin6_port);
        a->scope = k->in6.sin6_scope_id;
        memcpy(a->ip, &k->in6.sin6_addr, 16);
    } else if (k->any.sa_family == AF_INET) {
        a->family = 4;
        a->port = ntohs(k->in4.sin_port);
        memcpy(a->ip, &k->in4.sin_addr, 4);
    }
}

static inline int failed(int fd)
{
    int rc = -err_from_errno(errno);
    if (fd >= 0)
        close(fd);
    return rc;
}

static inline int open_socket(const struct net_addr *a, int type)
{
    return socket(a->family == 6 ? AF_INET6 : AF_INET, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
}

static inline void set_option(int fd, int level, int option)
{
    int one = 1;
    setsockopt(fd, level, option, &one, sizeof one);
}

#endif
