/* The host's end of an interface in another network namespace (rtnetlink). */
#ifndef KERNEL_GLUE_NETLINK_LINK_PEER_H
#define KERNEL_GLUE_NETLINK_LINK_PEER_H

#include "lib/base/err.h"

struct link_peer {
    int index;
    int master; /* the bridge that it is a port of, or 0 */
};

/* -E_UNSUPPORTED: `name` is not one of a veth or netkit pair that ends in this namespace. */
int link_peer_find(int namespace_fd, const char *name, struct link_peer *ret_peer,
                   struct err *err) MUST_CHECK;

#endif
