/* An address of the machine, with what the kernel says about it and its interface. */
#ifndef PORT_HOST_ADDRESS_H
#define PORT_HOST_ADDRESS_H

#include "lib/port/net_prefix.h"

enum { HOST_ADDRESS_NAME_BYTES = 16 };

enum host_address_flag {
    ADDRESS_DYNAMIC = 1 << 0,   /* it has a lifetime */
    ADDRESS_SECONDARY = 1 << 1, /* IPv4: not the first of its subnet on the interface */
    ADDRESS_TEMPORARY = 1 << 2, /* RFC 8981 */
    ADDRESS_DEPRECATED = 1 << 3,
    ADDRESS_TENTATIVE = 1 << 4, /* duplicate address detection is running */
    ADDRESS_DUPLICATE = 1 << 5, /* it has failed */
};

enum host_link_flag {
    HOST_LINK_DOWN = 1 << 0,
    HOST_LINK_NO_CARRIER = 1 << 1,
    HOST_LINK_TUNNEL = 1 << 2,
    HOST_LINK_INTERNAL = 1 << 3, /* loopback, dummy, or a bridge whose ports are all guests' */
};

struct host_address {
    struct net_prefix prefix;
    unsigned flags, link_flags;
    int link;
    char name[HOST_ADDRESS_NAME_BYTES]; /* of the link, or an IPv4 label such as eth0:1 */
    /* Of the link's best default route: 1 + its metric, with IPv6 after all of IPv4. 0: none. */
    uint64_t default_route;
};

struct host_addresses {
    const struct host_address *at;
    size_t count;
};

#endif
