/* The sockets of this network namespace that accept new TCP connections or UDP flows. Source: the
 * kernel's Documentation/networking/proc_net_tcp.rst. */
#ifndef DRIVERS_NETIF_LISTENERS_H
#define DRIVERS_NETIF_LISTENERS_H

#include "lib/port/rules.h"

/* An IPv4-mapped address is given as IPv4. After a failure, some have been given. */
int listeners_each(void (*found)(void *ctx, enum rules_protocol protocol,
                                 const struct net_addr *at),
                   void *ctx, struct err *err) MUST_CHECK;

#endif
