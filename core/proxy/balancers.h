/*
 * What a node does for Services of the type LoadBalancer beside their rules. It offers their
 * addresses (addresses.h), and on the healthCheckNodePort it tells balancers outside
 * whether it has ready endpoints. With externalTrafficPolicy: Local it offers only while it has
 * some.
 */
#ifndef PROXY_BALANCERS_H
#define PROXY_BALANCERS_H

#include "base/map.h"
#include "proxy/addresses.h"

struct balancers { /* the caller sets o and addresses.o, and zeroes the rest */
    const struct proxy_options *o;
    struct map by_service;
    struct addresses addresses;
};

/* For a Service of any type; NULL: it is gone. 0, -E_NOMEM. */
int balancers_set(struct balancers *all, struct str key, const struct json *service,
                  const struct json *const *slices, size_t slice_count) MUST_CHECK;
void balancers_done(struct balancers *all);

#endif
