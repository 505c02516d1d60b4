/* Links (network interfaces) with their addresses, and sockets that hear a group on one of them. */
#ifndef PORT_MULTICAST_H
#define PORT_MULTICAST_H

#include "lib/port/net.h"

enum { MULTICAST_LINKS = 8, MULTICAST_ADDRS = 8 };

struct multicast_link {
    uint32_t index;
    struct net_addr addrs[MULTICAST_ADDRS]; /* those of the given ones that lie on it */
    size_t addr_count;
};
/* The links that these addresses of this machine lie on. */
size_t multicast_links(const struct net_addr *addrs, size_t count, struct multicast_link ret_links[MULTICAST_LINKS]);

/* Hears what comes for the group, with its port, on that link alone, beside others on this machine that
 * do; sends there with a hop limit of 255. To be used with net_socket(). */
int multicast_open(const struct net_addr *group, uint32_t link, int *ret_fd) MUST_CHECK;

#endif
