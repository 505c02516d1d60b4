/* The pools of the connections that an HTTP server has accepted. It identifies clients by their
 * certificates; an application that knows other credentials adds those. */
#ifndef WIRE_HTTP_HTTP_POOLS_H
#define WIRE_HTTP_HTTP_POOLS_H

#include "lib/net/conn_pools.h"
#include "lib/net/http/http_server.h"

struct conn_pools *http_server_pools(struct http_server *s);
struct conn *http_request_conn(const struct http_request *r);
/* conn_pools_limit_unsent, with the buffers of HTTP/2 streams. A handler may call it. */
void http_server_limit_unsent(struct http_server *s);

#endif
