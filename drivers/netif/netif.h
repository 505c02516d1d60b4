/*
 * The pods' network of one node: a bridge, a veth pair a pod, and routes. Pods have their address
 * with a full-length prefix and a route through the bridge for everything, so that all their
 * traffic, also to their neighbours, passes the node's routing, where the service rules and the
 * policies are. The bridge passes no IP from pod to pod, and a pod speaks only as itself (guard.h).
 */
#ifndef DRIVERS_NETIF_NETIF_H
#define DRIVERS_NETIF_NETIF_H

#include "kernel-glue/netlink/route.h"
#include "lib/port/runtime.h"

#define NETIF_BRIDGE "keelson0"
enum { NETIF_NAME_BYTES = 16 };

/* Bridge with the first address of the pods' range and no other of that family, forwarding, no redirects; dns
 * (family 0: none) on lo. Idempotent. */
int netif_node_setup(const struct net_prefix *pods, const struct net_addr *dns, struct err *err) MUST_CHECK;
/* The same where CNI plug-ins make the pods' links: the bridge stays empty, and the gateway is theirs. */
int netif_node_prepare(const struct net_prefix *pods, const struct net_addr *dns, struct err *err) MUST_CHECK;
/* Takes the address of cluster DNS off lo, if it is there. */
int netif_dns_remove(const struct net_addr *dns, struct err *err) MUST_CHECK;
/* The kernel's routes of our kind (owned.h) become these, or change by these, and so do the tunnels
 * (tunnel.h). ret_key: with routes->tell_key. -E_UNAVAILABLE: some nodes cannot be reached;
 * they are left out, and err says which. */
int netif_routes_apply(const struct runtime_routes *routes, struct tunnel_key *ret_key, struct err *err) MUST_CHECK;
/* The hardware address of whatever has this address in the pods' network. */
void netif_mac(const struct net_addr *addr, uint8_t ret_mac[6]);
struct net_addr netif_gateway(const struct net_prefix *pods); /* the first address of the range */
struct route_ip netif_ip(const struct net_addr *a);           /* both point into their argument */
struct route_ip netif_range(const struct net_prefix *p);
/* net.FAMILY.conf.LINK.NAME, if this kernel has it. */
void netif_sysctl(const char *family, const char *link, const char *name, const char *value);
/* Name of the pod's veth on the node. */
void netif_pod_name(const char *uid, char ret_name[NETIF_NAME_BYTES]);
/* Whether netif_pod_name or netif_queue_name made this name, for a link of this kind. */
bool netif_is_pod_link(const char *name, const char *kind);
/* lo up, and with addresses: eth0 in the namespace, plugged into the bridge, with its routes. Its MTU is
 * that of the link to the outside, or of the tunnel: what is larger would be lost on the way, and nobody told. */
int netif_pod_attach(const char *uid, int namespace_fd, const struct net_addr *addrs, size_t count,
                     struct err *err) MUST_CHECK;
int netif_pod_detach(const char *uid, struct err *err) MUST_CHECK;
/* Of a pod that is attached now; 0: the kernel's default. fd: rtnetlink. */
uint32_t netif_pod_mtu(int fd);

/* Once, after netif_pod_attach. 0: no limit in that direction. */
int netif_pod_limit(const char *uid, uint64_t ingress_bits_per_s, uint64_t egress_bits_per_s, struct err *err) MUST_CHECK;
void netif_queue_name(const char *uid, char ret_name[NETIF_NAME_BYTES]); /* of the link that limits its egress */

struct netif_child { /* a macvlan or ipvlan */
    const char *name, *card;
    bool ipvlan;
    struct net_prefix address;
};
/* The link goes with the namespace. Nothing of the node's filters it. */
int netif_pod_join(int namespace_fd, const struct netif_child *c, struct err *err) MUST_CHECK;

#endif
