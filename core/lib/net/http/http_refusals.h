/* Reports the requests that an HTTP server refuses by itself, for an access log. */
#ifndef WIRE_HTTP_HTTP_REFUSALS_H
#define WIRE_HTTP_HTTP_REFUSALS_H

#include "lib/net/http/http_server.h"

struct http_refusal { /* valid during the call */
    const struct net_addr *peer;
    int status;
    const char *reason;
    void *request_ctx; /* NULL unless the fault is in the body; `aborted` then follows */
};

typedef void http_refusal_fn(void *server_ctx, const struct http_refusal *refusal);
void http_server_observe_refusals(struct http_server *s, http_refusal_fn *observer);

#endif
