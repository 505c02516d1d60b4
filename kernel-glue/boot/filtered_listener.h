/*
 * A TCP listener on all addresses that is hidden from other machines. A socket filter (the kernel's
 * Documentation/networking/filter.rst) drops each segment by the interface that it arrived on,
 * before TCP responds. The filter is part of the socket, so no change to the host's routes or
 * firewall opens it. A connection keeps the filter that it was accepted with.
 */
#ifndef KERNEL_GLUE_BOOT_FILTERED_LISTENER_H
#define KERNEL_GLUE_BOOT_FILTERED_LISTENER_H

#include "lib/base/err.h"
#include "lib/port/net.h"

struct filtered_client {
    int link;               /* the interface's index */
    struct net_addr source; /* IPv4; family 0: all that arrives on the interface */
};

/* Listens on the port of `at`, for IPv4 and the family of `at`; non-blocking and close-on-exec. It
 * admits this machine, and anyone who connects to `at` itself, unless that is loopback.
 * -E_CONFLICT: another socket has the port on some address. */
int filtered_listener_open(const struct net_addr *at, int *ret_fd, struct err *err) MUST_CHECK;
/* Also admits these clients, in place of those of the last call. On failure nothing changes. */
int filtered_listener_admit(int fd, const struct net_addr *at,
                            const struct filtered_client *clients, size_t count,
                            struct err *err) MUST_CHECK;

#endif
