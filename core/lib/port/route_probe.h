/*
 * Finds out where packets go, and whether they arrive, without privileges. A probe is a TCP SYN:
 * the peer's kernel responds to it whether or not the port is open, and no connection results.
 */
#ifndef PORT_ROUTE_PROBE_H
#define PORT_ROUTE_PROBE_H

#include "lib/port/host_address.h"

enum next_hop { NEXT_HOP_UNKNOWN, NEXT_HOP_ON_LINK, NEXT_HOP_GATEWAY, NEXT_HOP_VXLAN };

/* from: an address of this node, or NULL for the kernel's choice. */
struct route_probe {
    enum next_hop (*next_hop)(const struct net_addr *from, const struct net_addr *to);
    /* Returns a descriptor, which becomes writable when the result is known, or -E_*.
     * vxlan_only: only a response that comes out of the tunnel counts. */
    int (*send)(const struct net_addr *from, const struct net_addr *to, bool vxlan_only);
    /* Closes the descriptor. True if a response has arrived. */
    bool (*finish)(int fd);
    /* Whether packets for a pod's address go to the subnet of another program's interface. */
    bool (*find_overlap)(const struct net_addr *pod, struct host_address *ret_address);
};

#endif
