/*
 * Service rules as the proxy computes them and the kernel gets them: for each (address, protocol,
 * port) a set of backends. Plain data; a table, or a change of it, is one transaction.
 */
#ifndef PORT_RULES_H
#define PORT_RULES_H

#include "lib/port/net_prefix.h"

enum rules_protocol { RULES_TCP = 6, RULES_UDP = 17, RULES_SCTP = 132 };
enum { RULES_SCHEDULER_BYTES = 8 };

/* Of the API's name for it; TCP where there is none. */
static inline enum rules_protocol rules_protocol_of(const char *name)
{
    return cstr_eq(name, "UDP") ? RULES_UDP : cstr_eq(name, "SCTP") ? RULES_SCTP : RULES_TCP;
}

enum rules_list { RULES_BACKENDS, RULES_INSIDE, RULES_SOURCES, RULES_LISTS };

struct rules_service {
    enum rules_protocol protocol;
    struct net_addr vip;      /* cluster, external or load-balancer address and port */
    bool node_port;           /* vip.port on any of the node's addresses of vip's family */
    bool host_port;           /* only at addresses of this node, and after all Services */
    uint32_t affinity_s;      /* ClientIP affinity timeout; 0: none */
    bool masquerade;          /* source is rewritten (externalTrafficPolicy: Cluster from outside) */
    bool cluster_address;     /* clients that are neither pods nor this node are masqueraded */
    bool ipvs;                /* IPVS chooses among `backends`; not with node_port */
    bool silent;              /* without backends, connections are dropped and not rejected */
    const struct net_addr *backends; /* a change costs those whose place in the list changes */
    size_t backend_count;
    /* externalTrafficPolicy: Local. This node and its pods are given one of `inside`; for everybody else
     * there are only `backends`, and without them silence, as balancers want it. */
    bool local;
    const struct net_addr *inside;
    size_t inside_count;
    const struct net_prefix *sources; /* clients outside of them are dropped; none: everybody may */
    size_t source_count;
    /* Lists with the same ID are sent and stored once. Their rules must agree in the address family, and for
     * backends in the use of affinity and IPVS. If a list changes under its ID, all of its rules change with it. */
    uint32_t list_ids[RULES_LISTS];
    bool list_stays[RULES_LISTS]; /* of a former rule: the list remains in use, unchanged */
    uint32_t affinity_id;         /* rules with the same one share their clients, also across tables */
};

struct rules_items {
    const void *at;
    size_t count;
};

static inline struct rules_items rules_items(const struct rules_service *s, enum rules_list which)
{
    return which == RULES_BACKENDS ? (struct rules_items){s->backends, s->backend_count}
           : which == RULES_INSIDE ? (struct rules_items){s->inside, s->inside_count}
                                   : (struct rules_items){s->sources, s->source_count};
}

static inline void rules_items_set(struct rules_service *s, enum rules_list which, struct rules_items items)
{
    if (which == RULES_BACKENDS)
        s->backends = items.at, s->backend_count = items.count;
    else if (which == RULES_INSIDE)
        s->inside = items.at, s->inside_count = items.count;
    else
        s->sources = items.at, s->source_count = items.count;
}

static inline uint8_t rules_family(const struct rules_service *s)
{
    return s->vip.family == 6 ? 6 : 4;
}

/* A port of the node that leads to one pod. */
struct rules_host_port {
    enum rules_protocol protocol;
    struct net_addr at; /* family 0: its port on any of the node's addresses of the family of `to` */
    struct net_addr to;
};

struct rules_table {
    const struct rules_service *services;
    size_t service_count;
    /* What leaves `pods` (of this node) for outside of it and of `cluster` (all nodes' pods) is
     * masqueraded. IPv4, then IPv6; family 0: none. */
    struct net_prefix pods[2], cluster[2];
    struct net_addr dns; /* of cluster DNS, which this node serves; family 0: none */
    /* A change: `former`, exactly as they were given, go; `services` come; all else stays. After a
     * failure only a whole table will do. */
    bool partial;
    const struct rules_service *former;
    size_t former_count;
    /* Of IPVS, which is not used without one. The answer is -E_UNSUPPORTED if the kernel lacks it. */
    char scheduler[RULES_SCHEDULER_BYTES];
};

#endif
