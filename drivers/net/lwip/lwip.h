/*
 * lwIP beside the kernel's stack, on packet sockets: the DHCP client (RFC 2131) and address
 * conflict detection (RFC 5227) of any number of interfaces. An address is usable at once; conflict
 * detection runs alongside. A lease is never released, so that it is still valid after a reboot.
 *
 * Each DHCPDISCOVER suggests the last address, until another host is found to use it (conflict.h).
 *
 * lwIP keeps its state in globals: one stack per process.
 */
#ifndef DRIVERS_NET_LWIP_LWIP_H
#define DRIVERS_NET_LWIP_LWIP_H

#include "drivers/net/lwip/dhcp.h"
#include "lib/loop/loop.h"

struct lwip_stack;
struct lwip_port;

/* None of these may call into the stack. */
struct lwip_events {
    /* Each DHCPACK, renewals included. The caller keeps track of the lease's expiry. */
    void (*leased)(void *ctx, const struct dhcp_lease *lease, struct str message);
    /* The server does not confirm the address: stop using it. Discovery starts over. */
    void (*rejected)(void *ctx);
    /* Another host uses the address. A leased one is declined, and discovery starts over. */
    void (*conflict)(void *ctx, const uint8_t mac[6]);
    /* Linux answers ARP for all of its addresses on all NICs, which is not a conflict. */
    bool (*is_local_mac)(void *ctx, const uint8_t mac[6]);
};

struct lwip_port_options {
    int packet_fd; /* PACKET_LEASE; taken over on success */
    uint8_t mac[6];
    const char *host_name; /* borrowed; sent to the DHCP server unless "" */
    const struct lwip_events *events;
    void *ctx;
};

int lwip_stack_new(struct loop *loop, struct lwip_stack **ret_stack) MUST_CHECK;
void lwip_stack_free(struct lwip_stack *s); /* after its ports; accepts NULL */

/* A new port is stopped. */
int lwip_port_new(struct lwip_stack *s, const struct lwip_port_options *o,
                  struct lwip_port **ret_port) MUST_CHECK;
void lwip_port_free(struct lwip_port *p); /* accepts NULL */

/* Starts DHCP from the beginning: requests the previous address (INIT-REBOOT) unless that is NULL,
 * and discovers if no server responds to that. */
int lwip_port_start_dhcp(struct lwip_port *p, const struct net_addr *previous) MUST_CHECK;
/* Probes for, announces and defends an IPv4 address that is in use without a DHCPACK. */
void lwip_port_probe(struct lwip_port *p, const struct net_prefix *address);
/* Stops both, without sending anything. */
void lwip_port_stop(struct lwip_port *p);

#endif
