/* Sockets for relaying UDP. The descriptors are those of net_socket(). */
#ifndef PORT_UDP_RELAY_H
#define PORT_UDP_RELAY_H

#include "lib/port/net.h"

struct udp_path {
    struct net_addr peer;
    struct net_addr local; /* the address that the peer's datagram arrived at; without a port */
    uint32_t mark;         /* the kernel's packet mark of that datagram */
};

/* mark: SO_MARK. Marks are set and reported only if the process may set them. */
int udp_relay_listen(const struct net_addr *at, unsigned mark, int *ret_fd) MUST_CHECK;
/* Returns the size of the next datagram, or -E_AGAIN. */
ssize_t udp_relay_receive(int fd, void *bytes, size_t room_bytes, struct udp_path *ret_path);
/* From path->local, or NAT would not recognize the reply. One that the kernel refuses is lost. */
void udp_relay_reply(int fd, struct str bytes, const struct udp_path *path);
/* net_ops.read and write then transfer one datagram each, and report ICMP errors. */
int udp_relay_connect(const struct net_addr *to, int *ret_fd) MUST_CHECK;

#endif
