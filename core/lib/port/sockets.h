/* Socket operations beyond net.h: batched datagrams, TCP MD5, TTL security and NAT. The descriptors
 * are those of net_socket(). */
#ifndef PORT_SOCKETS_H
#define PORT_SOCKETS_H

#include "lib/port/net.h"

enum { SOCKETS_BATCH = 32, SOCKETS_MD5_KEY = 80 };

struct datagram {
    char *bytes;
    size_t size;
    struct net_addr peer;
};

/* What has arrived, by one system call, each cut to room_bytes. Returns how many. */
size_t sockets_receive(int fd, struct datagram batch[SOCKETS_BATCH], size_t room_bytes);
/* At most SOCKETS_BATCH. Those that the kernel refuses are lost, as on the way. */
void sockets_send(int fd, const struct datagram *batch, size_t count);

/* As net_ops.listen, with SO_MARK from the first segment on, if the process may set it. */
int sockets_listen_marked(const struct net_addr *at, int backlog, unsigned mark,
                          int *ret_fd) MUST_CHECK;

struct socket_guard {
    struct str md5_key; /* RFC 2385, at most SOCKETS_MD5_KEY bytes; empty: none */
    int ttl, least_ttl; /* of what is sent, and of what is taken (RFC 5082) */
};

/* Begins as net_ops.connect does; the guard holds from the first segment on. */
int sockets_connect_guarded(const struct net_addr *to, const struct socket_guard *guard,
                            int *ret_fd, struct err *err) MUST_CHECK;
/* For each peer of a listening socket. Connections that wait there already have shown no key. */
int sockets_expect(int listener, const struct net_addr *peer, const struct socket_guard *guard,
                   struct err *err) MUST_CHECK;
/* For a connection accepted there. -E_PERM: it came from too far. */
int sockets_admit(int fd, const struct net_addr *peer, const struct socket_guard *guard,
                  struct err *err) MUST_CHECK;

/* Did this machine change the destination of an accepted TCP connection (DNAT, IPVS)? */
bool sockets_was_translated(int fd);

#endif
