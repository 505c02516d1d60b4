/* The HTTP client's choice of a proxy, for those who make a connection of their own. */
#ifndef WIRE_HTTP_URL_PROXY_H
#define WIRE_HTTP_URL_PROXY_H

#include "lib/net/http/http_proxy.h"

struct url_client;

/* The proxy that the client's settings give the URL. NULL: it is reached directly. */
const struct http_proxy *url_proxy_of(const struct url_client *c, const struct http_url *url);

#endif
