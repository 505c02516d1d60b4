/*
 * A packet socket (packet(7)) for the little that is to be done with a network card beside the kernel.
 * The filter is in place before the socket is bound; what this machine sends
 * itself is not seen.
 */
#ifndef KERNEL_GLUE_BOOT_PACKET_H
#define KERNEL_GLUE_BOOT_PACKET_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/err.h"

struct packet_card {
    uint8_t mac[6];
    uint16_t mtu;
};

enum packet_use {
    PACKET_LEASE,  /* what lwIP wants: untagged ARP, and UDP to the port of DHCP clients (68) */
    PACKET_ARP,
    PACKET_ANNOUNCER, /* ARP, neighbour solicitations, and the claims of wire/announcer.h */
    PACKET_IPV6_NEIGHBORS, /* neighbour solicitations and advertisements */
};

bool packet_card_of(const char *card, struct packet_card *ret_card); /* needs no rights */
/* Non-blocking. Needs CAP_NET_RAW. */
int packet_open(const char *card, enum packet_use use, int *ret_fd, struct packet_card *ret_card, struct err *err) MUST_CHECK;
/* One frame; its whole length, which may be more than room; -1 when there is none. The checksum of
 * a UDP packet that the sender left to hardware is cleared. */
ssize_t packet_receive(int fd, void *frame, size_t room);

#endif
