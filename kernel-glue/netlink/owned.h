/* Routes that are ours alone: they carry our protocol number, by which they are found again after a
 * restart. On a socket of netlink_open(NETLINK_ROUTE_FAMILY), in the main table. */
#ifndef KERNEL_GLUE_NETLINK_OWNED_H
#define KERNEL_GLUE_NETLINK_OWNED_H

#include "kernel-glue/netlink/route.h"
#include "lib/port/net_prefix.h"

enum { OWNED_PROTOCOL = 107 }; /* a number that neither iproute2 nor a routing daemon uses */
enum { OWNED_METRIC = 700, OWNED_LEARNED_METRIC = 710 }; /* nobody's default */

/* Replaces the one to the same network. Routes of others there have another metric and stay.
 * gateway.family 0: none. on_link: the gateway is a neighbour although it is in no network of the link. */
int owned_route_set(int fd, int index, struct route_ip to, struct route_ip gateway, bool on_link, struct err *err) MUST_CHECK;
int owned_route_delete(int fd, struct route_ip to, struct err *err) MUST_CHECK; /* 0 when there is none */
/* The same for routes from BGP, which yield to those above. The next hop need not be a neighbour: the route
 * then takes the gateway that leads there. */
int owned_learned_set(int fd, struct route_ip to, struct route_ip next_hop, struct err *err) MUST_CHECK;
int owned_learned_delete(int fd, struct route_ip to, struct err *err) MUST_CHECK;
struct owned_route {
    bool learned;
    uint8_t ip[16], prefix, gateway[16];
    int index;
};
/* fn returns 0, or a failure that ends it. */
int owned_route_each(int fd, uint8_t family, int (*fn)(void *ctx, const struct owned_route *r), void *ctx,
                     struct err *err) MUST_CHECK;
/* The link that leads to an address, and whether it is a neighbour there. -E_NOT_FOUND: none does,
 * or it is this machine's own. */
int owned_way(int fd, struct route_ip ip, int *ret_index, bool *ret_direct, struct err *err) MUST_CHECK;
/* The same for packets from an address of this machine; NULL: any. */
int owned_way_from(int fd, const uint8_t *from, struct route_ip ip, int *ret_index, bool *ret_direct,
                   struct err *err) MUST_CHECK;

/* Pinned routes apply only to packets from one address of this machine, and come before all others. They
 * are in a table of their own, and owned_pin_set also adds the rule that selects it. */
int owned_pin_set(int fd, int index, struct route_ip from, struct route_ip to, struct route_ip gateway,
                  struct err *err) MUST_CHECK;
int owned_pin_delete(int fd, struct route_ip to, struct err *err) MUST_CHECK;
int owned_pin_each(int fd, uint8_t family, int (*fn)(void *ctx, const struct owned_route *r), void *ctx,
                   struct err *err) MUST_CHECK;
int owned_pin_rules_delete(int fd, uint8_t family, struct err *err) MUST_CHECK; /* 0 when there is none */

#endif
