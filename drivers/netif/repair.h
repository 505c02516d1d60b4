/* Compares the bridge, pods' links and sysctls with what netif.h has set up, and restores them. */
#ifndef DRIVERS_NETIF_REPAIR_H
#define DRIVERS_NETIF_REPAIR_H

#include "drivers/netif/netif.h"

/* Whether the bridge is up and the node forwards this family. own: no CNI plugin is in charge, so
 * the bridge's MAC address and sysctls count too. */
bool netif_node_intact(const struct net_prefix *pods, bool own);
/* Whether packets for the node's pods are routed to the bridge. */
bool netif_node_routed(const struct net_prefix *pods);
/* After netif_node_setup: the bridge's route and link-local address, which the kernel creates
 * only once. */
int netif_node_restore(const struct net_prefix *pods, struct err *err) MUST_CHECK;
/* Puts the pod's veth on the bridge and brings it up. 1 if that was needed, else 0. -E_NOT_FOUND:
 * the veth is gone. */
int netif_pod_restore(const char *uid, struct err *err) MUST_CHECK;
/* Whether net.bridge.bridge-nf-call-iptables is on, which is the host's decision. A packet that a
 * Service sends to a pod of this node, also to its sender, is then bridged instead of routed. */
bool netif_bridges_filtered(void);
/* Lets a pod's bridge port pass such packets. It is isolated instead if neither the anti-spoofing
 * filter (guarded) nor that sysctl makes frames between pods pass the policies. */
int netif_port_configure(int fd, int port, bool guarded, struct err *err) MUST_CHECK;
/* The same for a running pod's link, if it exists. The kernel announces it as a change. */
int netif_port_restore(const char *name, struct err *err) MUST_CHECK;
/* net.netfilter.nf_conntrack_tcp_timeout_STATE. 0 seconds: it stays as it is. */
int netif_conntrack_timeout(const char *state, int64_t seconds, bool raise_only,
                            struct err *err) MUST_CHECK;

#endif
