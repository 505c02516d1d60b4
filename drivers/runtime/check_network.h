/* The check namespace and the sockets of lib/port/check_socket.h. */
#ifndef DRIVERS_RUNTIME_CHECK_NETWORK_H
#define DRIVERS_RUNTIME_CHECK_NETWORK_H

#include "drivers/runtime/engine_int.h"

#define CHECK_NETWORK_UID "path-check" /* in place of a pod's, for drivers/netif */

struct check_network {
    int namespace_fd, listeners[2];
    struct net_addr addrs[2];
    size_t addr_count;
    uint32_t mtu;
};

/* runtime_ops.check_attach and check_socket. */
void check_network_attach(void *self, const struct net_addr addrs[2], runtime_done_fn *done,
                          void *ctx);
void check_network_socket(void *self, const struct check_socket *request, runtime_streams_fn *done,
                          void *ctx);
/* Restores its veth, if there is a namespace. After a failure there is none. */
void check_network_restore(struct engine *e);
/* Removes the namespace if it has one of the pod's addresses. */
void check_network_yield(const struct sandbox *p);
void check_network_close(struct engine *e);

#endif
