/*
 * The UDP tunnel: each IP packet as one datagram, between a tap and a socket. It knows no nodes.
 * The kernel's neighbour entries give each frame a hardware address that ends with the IPv4 address
 * to send it to (netif_mac). Of a datagram only the version is looked at; where it may go is the
 * packet filter's business (tunnel_filter.h).
 */
#ifndef DRIVERS_NETIF_RELAY_H
#define DRIVERS_NETIF_RELAY_H

#include "base/err.h"
#include "loop/loop.h"

struct relay;

/* Needs root, and the tap that tunnel.h makes; after it no rights at all. The loop is stopped when
 * the tap is removed. */
int relay_new(struct loop *loop, uint16_t port, struct relay **ret_relay,
              struct err *err) MUST_CHECK;
void relay_free(struct relay *r);
/* What relay_new listens with. */
int relay_socket(uint16_t port, int *ret_fd, struct err *err) MUST_CHECK;

#endif
