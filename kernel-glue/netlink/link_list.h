/* The host's Ethernet links and their changes (rtnetlink). */
#ifndef KERNEL_GLUE_NETLINK_LINK_LIST_H
#define KERNEL_GLUE_NETLINK_LINK_LIST_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

enum { LINK_ALIAS_BYTES = 200 };

#define MAC_FMT    "%02x:%02x:%02x:%02x:%02x:%02x"
#define MAC_ARG(m) (m)[0], (m)[1], (m)[2], (m)[3], (m)[4], (m)[5]

struct link_info {
    int index;
    int master; /* the bond or bridge that it is a port of, or 0 */
    char name[16];
    char kind[16]; /* "bond", "vlan", ...; "" for hardware */
    char alias[LINK_ALIAS_BYTES];
    uint8_t mac[6];
    uint8_t permanent_mac[6]; /* or else the one that it has outside a bond */
    uint32_t mtu;
    uint32_t carrier_changes; /* reveals a flap that no event has shown */
    bool up, carrier;
    bool nic; /* wired hardware, and not an SR-IOV function that this host has created for others */
};

typedef void link_info_fn(void *ctx, const struct link_info *link);

/* fd: a socket of netlink_open(NETLINK_ROUTE_FAMILY). */
int link_list(int fd, link_info_fn *fn, void *ctx, struct err *err) MUST_CHECK;

/* A socket that is readable when a link was added, changed or removed. */
int link_events_open(int *ret_fd, struct err *err) MUST_CHECK;
/* Calls fn for pending events, without blocking. False if some were lost. */
bool link_events_read(int fd, link_info_fn *fn, void *ctx);

#endif
