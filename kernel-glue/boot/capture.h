/*
 * A packet socket (packet(7)) that sees what the node sends, receives and forwards, on links of any
 * type. Packets begin with their network header. It does not make a link promiscuous.
 */
#ifndef KERNEL_GLUE_BOOT_CAPTURE_H
#define KERNEL_GLUE_BOOT_CAPTURE_H

#include <sys/types.h>

#include "lib/port/net.h"

struct capture_filter {
    const char *interface; /* "": all */
    struct net_addr host;  /* the source or destination; family 0: any */
    uint16_t port;         /* of TCP, UDP or SCTP, likewise; 0: any */
};

/* The header of LINKTYPE_LINUX_SLL2, in network byte order. */
struct capture_link_header {
    uint16_t protocol, reserved;
    uint32_t interface_index;
    uint16_t hardware_type;
    uint8_t packet_type, address_bytes, address[8];
};

struct capture_packet {
    struct capture_link_header link;
    size_t size_bytes; /* may exceed what was stored */
    int64_t time_us;
    uint32_t dropped; /* by the kernel so far, because the reader was too slow */
};

/* Non-blocking. Needs CAP_NET_RAW. -E_NOT_FOUND: there is no such interface. */
int capture_open(const struct capture_filter *f, int *ret_fd, struct err *err) MUST_CHECK;
/* 1: a packet; 0: none is waiting. */
int capture_receive(int fd, void *bytes, size_t room, struct capture_packet *ret_packet,
                    struct err *err) MUST_CHECK;

#endif
