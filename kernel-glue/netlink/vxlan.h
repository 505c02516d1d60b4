/* A VXLAN link (RFC 7348) over IPv4 that learns nothing and floods nothing: it knows the peers that
 * it is told. On a socket of netlink_open(NETLINK_ROUTE_FAMILY). */
#ifndef KERNEL_GLUE_NETLINK_VXLAN_H
#define KERNEL_GLUE_NETLINK_VXLAN_H

#include "kernel-glue/netlink/route.h"

enum { VXLAN_OVERHEAD_BYTES = 50 };

/* -E_UNSUPPORTED: the kernel has no VXLAN. */
int vxlan_make(int fd, const char *name, uint32_t id, uint16_t port, const uint8_t mac[6],
               struct err *err) MUST_CHECK;

struct vxlan_peer {
    uint8_t mac[6], inner[4]; /* of its end of the tunnel */
    uint8_t outer[4];         /* where packets are sent; for removing: zero */
};
/* Its neighbour entry and its forwarding entry. */
int vxlan_peer_set(int fd, int index, const struct vxlan_peer *p, struct err *err) MUST_CHECK;
/* 0 also when there is none. */
int vxlan_peer_remove(int fd, int index, const struct vxlan_peer *p, struct err *err) MUST_CHECK;

#endif
