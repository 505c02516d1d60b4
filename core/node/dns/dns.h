/*
 * Cluster DNS: answers the cluster's domain and reverse names from Services, EndpointSlices and
 * Namespaces; forwards the rest. UDP and TCP on sockets that were bound for it.
 *
 * Source: "Kubernetes DNS-Based Service Discovery" (schema 1.1.0); kubernetes.io, "DNS for
 * Services and Pods".
 */
#ifndef DNS_DNS_H
#define DNS_DNS_H

#include "node/dns/zone.h"

struct dns;

struct offline;
struct pool_notes;

struct dns_options {         /* all is kept */
    struct offline *offline; /* kube/client/offline.h; or NULL */
    struct client *client;
    struct net net;
    const char *domain; /* "cluster.local" */
    int udp_fd, tcp_fd; /* taken over on success */
    int pods_fd;        /* see holders.h; or -1 */
    struct pool_notes *pool_notes;
    struct net_addr self;        /* our own address: never forwarded to */
    const struct json *settings; /* `dns` of keelson.yaml, checked */
    struct net_prefix cidrs[ZONE_CIDRS];
};

int dns_new(const struct dns_options *o, struct dns **ret_dns, struct err *err) MUST_CHECK;
void dns_free(struct dns *d);
/* The machine's, for all other names; port 0 means 53. */
void dns_set_resolvers(struct dns *d, const struct net_addr *resolvers, size_t count);
/* It also serves at the first IPv4 address of these, as an endpoint
 * (kube/machine_api/dns_endpoints.h). */
void dns_set_node_addrs(struct dns *d, const struct net_addr *addrs, size_t count);

#endif
