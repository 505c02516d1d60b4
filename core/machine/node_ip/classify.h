/* What one of the kernel's addresses is good for. */
#ifndef ADDRESS_CLASSIFY_H
#define ADDRESS_CLASSIFY_H

#include "machine/node_ip/address.h"

enum address_reach {
    ADDRESS_EXTERNAL,   /* on a NIC or a VPN */
    ADDRESS_INTERNAL,   /* for the machine itself and its VMs */
    ADDRESS_CONTAINERS, /* of a container engine or a CNI plugin */
};

/* Best first. A LAN may lie in a CIDR of the cluster, which machine/init/cluster_review.h reports.
 */
enum address_range { ADDRESS_ORDINARY, ADDRESS_IN_SERVICES, ADDRESS_IN_PODS, ADDRESS_UNUSABLE };

enum address_reach address_reach_of(const struct host_address *a);
enum address_range address_range_of(const struct address_input *in, const struct host_address *a);
/* Static and without a subnet, as keepalived and load balancers add theirs. */
bool address_may_float(const struct host_address *a);
bool address_is_unique_local(const struct net_addr *a);

#endif
