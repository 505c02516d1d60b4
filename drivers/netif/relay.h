/*
 * The UDP tunnel: relays each IP packet as one datagram between a tap device and a socket. It keeps
 * no per-node state: the kernel's neighbor entries give each frame a MAC address that ends with the
 * destination's IPv4 address (netif_mac). Only the IP version of a received datagram is checked;
 * the packet filter restricts where it may go (tunnel_filter.h).
 */
#ifndef DRIVERS_NETIF_RELAY_H
#define DRIVERS_NETIF_RELAY_H

#include "lib/base/err.h"
#include "lib/loop/loop.h"

struct relay;

/* Needs root, and the tap that tunnel.h makes; after it no rights at all. The loop is stopped when
 * the tap is removed. */
int relay_new(struct loop *loop, uint16_t port, struct relay **ret_relay,
              struct err *err) MUST_CHECK;
void relay_free(struct relay *r);
/* What relay_new listens with. */
int relay_socket(uint16_t port, int *ret_fd, struct err *err) MUST_CHECK;

#endif
