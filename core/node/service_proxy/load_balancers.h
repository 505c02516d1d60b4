/*
 * LoadBalancer Services beyond their rules: the healthCheckNodePort server, and announcing their
 * IPs (lb_addresses.h). With externalTrafficPolicy: Local, an IP is announced only while the node
 * has ready endpoints.
 */
#ifndef PROXY_LOAD_BALANCERS_H
#define PROXY_LOAD_BALANCERS_H

#include "lib/base/map.h"
#include "node/service_proxy/health.h"
#include "node/service_proxy/lb_addresses.h"

struct balancers { /* the caller sets o, health and addresses.o, and zeroes the rest */
    const struct proxy_options *o;
    const struct proxy_health *health; /* while it is bad, every healthCheckNodePort fails */
    struct map by_service;
    struct addresses addresses;
};

/* For a Service of any type; NULL: it is gone. 0, -E_NOMEM. */
int balancers_set(struct balancers *all, struct str key, const struct json *service,
                  const struct json *const *slices, size_t slice_count) MUST_CHECK;
void balancers_done(struct balancers *all);

#endif
