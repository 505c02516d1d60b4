/*
 * Service rules as the proxy computes them and the kernel gets them: for each (address, protocol,
 * port) a set of backends. Plain data; a table, or a change of it, is one transaction.
 */
#ifndef PORT_RULES_H
#define PORT_RULES_H

#include "port/net_prefix.h"

enum rules_protocol { RULES_TCP = 6, RULES_UDP = 17, RULES_SCTP = 132 };

/* Of the API's name for it; TCP where there is none. */
static inline enum rules_protocol rules_protocol_of(const char *name)
{
    return cstr_eq(name, "UDP") ? RULES_UDP : cstr_eq(name, "SCTP") ? RULES_SCTP : RULES_TCP;
}

struct rules_service {
    enum rules_protocol protocol;
    struct net_addr vip;      /* cluster, external or load-balancer address and port */
    bool node_port;           /* vip.port on any address of the node; vip.ip is not used */
    uint32_t affinity_s;      /* ClientIP affinity timeout; 0: none */
    bool masquerade;          /* source is rewritten (externalTrafficPolicy: Cluster from outside) */
    const struct net_addr *backends; /* none: connections are rejected */
    size_t backend_count;
    /* externalTrafficPolicy: Local. This node and its pods are given one of `inside`; for everybody else
     * there are only `backends`, and without them silence, as balancers want it. */
    bool local;
    const struct net_addr *inside;
    size_t inside_count;
    const struct net_prefix *sources; /* clients outside of them are dropped; none: everybody may */
    size_t source_count;
};

/* A port of the node that leads to one pod. */
struct rules_host_port {
    enum rules_protocol protocol;
    struct net_addr at; /* family 0: its port on any address of the node */
    struct net_addr to;
};

struct rules_table {
    const struct rules_service *services;
    size_t service_count;
    /* What leaves `pods` (of this node) for outside of it and of `cluster` (all nodes' pods) is
     * masqueraded. Family 0: none. */
    struct net_prefix pods, cluster;
    /* A change: `former`, exactly as they were given, go; `services` come; all else stays. After a
     * failure only a whole table will do. */
    bool partial;
    const struct rules_service *former;
    size_t former_count;
};

#endif
