/*
 * kube-proxy's health port. /livez fails once a change has waited a minute for the kernel; /healthz
 * also while the Node is being deleted, so that load balancers drain it.
 *
 * Source: kubernetes.io, "Virtual IPs and Service Proxies", and KEP-3836.
 */
#ifndef PROXY_HEALTH_H
#define PROXY_HEALTH_H

#include "node/service_proxy/proxy.h"

enum health_path { HEALTH_HEALTHZ, HEALTH_LIVEZ, HEALTH_OTHER, HEALTH_PATHS };

struct proxy_health {
    struct proxy_health *paths[HEALTH_PATHS]; /* itself; a request's context is one of these */
    const struct proxy_options *o;
    struct http_server *servers[2]; /* IPv4, IPv6 */
    struct loop_timer listen;
    bool warned; /* that the port is taken */
    bool node_eligible, pending;
    int64_t pending_since_ms;
    int64_t updated_us; /* real time; 0: never */
};

/* Listens on services.health_port, and retries while that is taken. o is kept. */
void proxy_health_init(struct proxy_health *h, const struct proxy_options *o);
void proxy_health_done(struct proxy_health *h);
void proxy_health_queued(struct proxy_health *h);  /* a change waits for the kernel */
void proxy_health_updated(struct proxy_health *h); /* the kernel has all changes */
void proxy_health_set_node(struct proxy_health *h, const struct json *node); /* NULL: deleted */
bool proxy_health_ok(const struct proxy_health *h);

#endif
