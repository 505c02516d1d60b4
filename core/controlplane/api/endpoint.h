/* Resolves a Service to an endpoint for the API server's own connections: webhooks, aggregated API
 * servers and the service proxy subresource. */
#ifndef API_ENDPOINT_H
#define API_ENDPOINT_H

#include "controlplane/api/request.h"
#include "lib/net/http/url_client.h"

struct endpoint {
    struct str ip; /* in the arena */
    struct net_addr addr;
    const char
        *external_name; /* in the Service. If set, there is no ip, and addr has only a port. */
};

/* False, unless the Service is of type ExternalName. Its spec.ports do not count then. */
bool endpoint_external(const struct json *service, int64_t port, struct endpoint *ret);
/* Directs a request there. The server must prove the name NAME.NAMESPACE.svc, wherever it is.
 * An external name is looked up, or reached through the proxy, as that of any URL. */
void endpoint_direct(struct arena *a, const struct endpoint *e, struct str ns, struct str name,
                     int64_t port, const char *path, struct url_request_options *request);

/* The member of the Service's spec.ports with that number, or NULL. */
const struct json *endpoint_service_port(const struct json *service, int64_t number);
/* One of the ready addresses behind that port, each with the same chance. -E_NOT_FOUND: the Service
 * has no EndpointSlice; -E_UNAVAILABLE: no address is ready; -E_NOMEM. */
int endpoint_choose(struct api *api, struct arena *a, const struct json *service,
                    const struct json *port, struct endpoint *ret) MUST_CHECK;

#endif
