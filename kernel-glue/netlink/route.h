/* Links, addresses and routes (rtnetlink), on a socket of netlink_open(NETLINK_ROUTE_FAMILY). */
#ifndef KERNEL_GLUE_NETLINK_ROUTE_H
#define KERNEL_GLUE_NETLINK_ROUTE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

/* family: 4 or 6; ip: 4 or 16 bytes in network order. */
struct route_ip {
    uint8_t family;
    const uint8_t *ip;
    uint8_t prefix;
};

int route_link_index(int fd, const char *name, int *ret_index, struct err *err) MUST_CHECK; /* -E_NOT_FOUND */
int route_bridge_make(int fd, const char *name, struct err *err) MUST_CHECK; /* 0 when it is there */
/* The peer is made inside the namespace, down, with its name there. */
int route_veth_make(int fd, const char *name, int peer_namespace, const char *peer_name, uint32_t mtu,
                    struct err *err) MUST_CHECK;
int route_link_mtu(int fd, int index, uint32_t mtu, struct err *err) MUST_CHECK;
int route_link_mtu_get(int fd, int index, uint32_t *ret_mtu, struct err *err) MUST_CHECK;
int route_link_mac(int fd, int index, const uint8_t mac[6], struct err *err) MUST_CHECK;
/* Of the default route's link. -E_NOT_FOUND: there is none. */
int route_default_mtu(int fd, uint32_t *ret_mtu, struct err *err) MUST_CHECK;
int route_link_up(int fd, int index, struct err *err) MUST_CHECK;
int route_link_down(int fd, int index, struct err *err) MUST_CHECK;
int route_link_master(int fd, int index, int master, struct err *err) MUST_CHECK;
/* An isolated port of a bridge exchanges no frames with other isolated ones. Any other gets hairpin mode. */
int route_link_port(int fd, int index, bool isolated, struct err *err) MUST_CHECK;
int route_link_delete(int fd, const char *name, struct err *err) MUST_CHECK; /* 0 when there is none */
int route_address_add(int fd, int index, struct route_ip ip, bool no_prefix_route, struct err *err) MUST_CHECK;
/* An address of its own, whatever networks the link is in, for as long as is said and again from then on: the
 * kernel removes it by itself. It is never chosen as a source, and no address of global scope. */
int route_address_lend(int fd, int index, struct route_ip ip, uint32_t seconds, struct err *err) MUST_CHECK;
int route_address_remove(int fd, int index, struct route_ip ip, struct err *err) MUST_CHECK; /* 0 when it is not there */
/* The first address of global scope on the link; ret_ip has room for 16 bytes. -E_NOT_FOUND. */
int route_address_first(int fd, int index, uint8_t family, uint8_t *ret_ip, struct err *err) MUST_CHECK;
/* Removes the IPv4 addresses of global scope that are not among these. */
int route_address_keep(int fd, int index, const struct route_ip *keep, size_t count, struct err *err) MUST_CHECK;
/* gateway.family 0: directly on the link. to.ip NULL: default route. */
int route_add(int fd, int index, struct route_ip to, struct route_ip gateway, struct err *err) MUST_CHECK;

#endif
