/* Resolves a Service to an endpoint for the API server's own connections: webhooks, aggregated API
 * servers and the service proxy subresource. */
#ifndef API_ENDPOINT_H
#define API_ENDPOINT_H

#include "controlplane/api/request.h"

struct endpoint {
    struct str ip; /* in the arena */
    struct net_addr addr;
};

/* The member of the Service's spec.ports with that number, or NULL. */
const struct json *endpoint_service_port(const struct json *service, int64_t number);
/* One of the ready addresses behind that port, each with the same chance. -E_NOT_FOUND: the Service
 * has no EndpointSlice; -E_UNAVAILABLE: no address is ready; -E_NOMEM. */
int endpoint_choose(struct api *api, struct arena *a, const struct json *service,
                    const struct json *port, struct endpoint *ret) MUST_CHECK;

#endif
