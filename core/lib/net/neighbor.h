/*
 * Ethernet frames about who has an address: ARP (RFC 826, 5227) for IPv4, neighbour discovery (RFC 4861,
 * 4862) for IPv6. Pure.
 */
#ifndef WIRE_NEIGHBOR_H
#define WIRE_NEIGHBOR_H

#include "lib/port/net.h"

enum { NEIGHBOR_FRAME = 96, NEIGHBOR_MAC = 6 };

enum neighbor_kind {
    NEIGHBOR_PROBE = 1,    /* does anybody have it? */
    NEIGHBOR_ANNOUNCEMENT, /* it is here: everybody is to remember */
};
/* Returns the frame's size. */
size_t neighbor_frame(enum neighbor_kind kind, const uint8_t mac[NEIGHBOR_MAC], const struct net_addr *addr,
                      uint8_t ret_frame[NEIGHBOR_FRAME]);

/* What a frame says of the address: NEIGHBOR_PROBE, somebody asks without having one himself;
 * NEIGHBOR_ANNOUNCEMENT, somebody has it; 0, nothing. ret_mac: who, unless 0 is returned. */
int neighbor_read(struct str frame, const struct net_addr *addr, uint8_t ret_mac[NEIGHBOR_MAC]);
/* The multicast group in which an IPv6 address is asked for. */
struct net_addr neighbor_group(const struct net_addr *addr);
/* Is it a solicitation, or an ARP request for somebody else's address, and for which? */
bool neighbor_asks(struct str frame, struct net_addr *ret_addr);
/* The reply to such a request. Returns its size. */
size_t neighbor_reply(struct str request, const uint8_t mac[NEIGHBOR_MAC], uint8_t ret_frame[NEIGHBOR_FRAME]);

#endif
