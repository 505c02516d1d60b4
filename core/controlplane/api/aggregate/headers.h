/* Which headers pass between a client and an aggregated API server. Names are in lower case. */
#ifndef API_AGGREGATE_HEADERS_H
#define API_AGGREGATE_HEADERS_H

#include "controlplane/api/request.h"
#include "lib/net/http/http1.h"

struct aggregate_headers {
    struct http_header *at;
    size_t count;
};

/* The protocol to which the client wants to upgrade its connection; empty: none. */
struct str aggregate_upgrade_of(const struct api_request *r);
/* The client's headers without hop-by-hop ones, credentials or claims of identity, and with the
 * X-Forwarded headers. In the request's arena, which records a lack of memory. */
struct aggregate_headers aggregate_headers_of_request(struct api_request *r);
/* A copy with the user in X-Remote headers. The arena records a lack of memory. */
struct aggregate_headers aggregate_headers_with_user(struct arena *a, struct aggregate_headers h,
                                                     const struct user *user);
bool aggregate_response_header_passes(const struct http_head *head, struct str name);

#endif
