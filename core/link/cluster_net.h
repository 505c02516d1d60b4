/* The addresses that every cluster of ours has, and all roles agree on. */
#ifndef LINK_CLUSTER_NET_H
#define LINK_CLUSTER_NET_H

#include "port/net_prefix.h"

enum { CLUSTER_POD_BLOCK_BITS = 24 };

/* Pods; each node has a block of CLUSTER_POD_BLOCK_BITS, unless configured. */
#define CLUSTER_POD_RANGE ((struct net_prefix){{.family = 4, .ip = {10, 244, 0, 0}}, 16})

/* What is never reached through an HTTP proxy: the names and CIDRs of Services, and pods. */
#define CLUSTER_NO_PROXY ".svc,.cluster.local,10.96.0.0/12,fd00:10:96::/108,10.244.0.0/16"

#define CLUSTER_DNS ((struct net_addr){.family = 4, .ip = {10, 96, 0, 10}, .port = 53})

#endif
