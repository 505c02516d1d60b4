/*
 * The service proxy: Services and EndpointSlices in, one table of rules (port/rules.h) out, given
 * to the runtime once, then its changes. What kube-proxy does; the kernel does the forwarding.
 *
 * Source: kubernetes.io, "Virtual IPs and Service Proxies".
 */
#ifndef PROXY_PROXY_H
#define PROXY_PROXY_H

#include <sys/types.h>

#include "kube/client/cache.h"
#include "lib/port/net_prefix.h"
#include "lib/port/rules.h"
#include "lib/port/runtime.h"
#include "lib/net/client_pool.h"

struct proxy;
struct silent_nodes;

struct proxy_link {
    char name[16];
    uint32_t index;
    uint8_t mac[6];
};

struct proxy_options {
    struct client *client;   /* outlives the proxy, as do services and runtime */
    struct cache *services;  /* of all namespaces */
    struct cache *self;      /* has this node's Node; may be NULL */
    const struct machine_net *machine; /* kept; for the addresses that the Node lacks; may be NULL */
    const struct silent_nodes *silent; /* kept; their backends are a last resort; may be NULL */
    const struct json *settings; /* `services` of keelson.yaml */
    const struct json *disabled; /* link/disable.h */
    struct runtime *runtime;
    struct net net;
    /* The link of this node in whose network an address lies. False: there is none. */
    bool (*link_of)(const struct net_addr *addr, struct proxy_link *ret_link);
    int (*join)(const struct net_addr *group, uint32_t link, int *ret_fd); /* as multicast_open */
    /* As listeners_each. */
    int (*listeners)(void (*found)(void *ctx, enum rules_protocol protocol, const struct net_addr *at), void *ctx,
                     struct err *err);
    bool appliance;
    struct { /* optional: for the record of port_claims.h, with the functions of lib/port/file.h */
        int dir_fd;
        int (*read)(int at_fd, const char *path, char *buffer, size_t size, size_t *ret_n, struct err *err);
        int (*write)(int at_fd, const char *path, struct str content, mode_t mode, struct err *err);
        bool ran_before; /* this is not the node's first start */
    } data;
    struct { /* optional; proxy_set_ingress_ports must then follow */
        void (*holders)(void *ctx, struct str text); /* for ingress_feed_set_holders */
        void *ctx;
    } ingress;
    struct client_pool_reporter reporter; /* of capacity.h */
    struct route_feed *routes; /* NULL: this node has no BGP */
    const char *node_name;
    struct net_prefix pod_range, pod_range6; /* all nodes' pods; family 0: none */
    struct net_addr dns_addr; /* served on this node itself, unless kube-dns has other endpoints */
    /* Optional: the kernel has rejected a rule of this Service, or the hostPort that leads to this address of a
     * pod. Again at each retry. */
    void (*service_rejected)(void *ctx, const struct object *service, const char *message);
    void (*host_port_rejected)(void *ctx, const struct net_addr *pod, const char *message);
    /* Optional: as hostports_describe_pod. */
    int64_t (*describe_pod)(void *ctx, const struct net_addr *pod, char *name, size_t size);
    void *ctx;
};

int proxy_new(const struct proxy_options *o, struct proxy **ret_proxy) MUST_CHECK;
/* Whether the Service kube-dns leads to a user's endpoints. Accepts NULL. */
bool proxy_delegates_dns(const struct proxy *p);
void proxy_free(struct proxy *p);
struct cache *proxy_slices(struct proxy *p); /* NULL: all parts that read them are disabled */
/* The runtime has restarted: give it the table again. */
void proxy_resync(struct proxy *p);
/* The same after another program has changed the kernel's rules. */
void proxy_restore(struct proxy *p);
void proxy_addresses_changed(struct proxy *p); /* those of proxy_options.machine */
void proxy_silent_changed(struct proxy *p); /* proxy_options.silent has */
void proxy_shut_down(struct proxy *p); /* pods and programs that stop from now on keep their ports */
/* The ports of the node that lead to pods, all of them, copied. No rules are made before this was called. */
int proxy_set_host_ports(struct proxy *p, const struct rules_host_port *ports, size_t count) MUST_CHECK;
/* Those of the ingress proxy, as its feed reports them. */
int proxy_set_ingress_ports(struct proxy *p, const struct json *ports) MUST_CHECK;
/* The node's pods have addresses of this range (one a family), and the runtime has made its network anew. */
void proxy_set_range(struct proxy *p, const struct net_prefix *range);

#endif
