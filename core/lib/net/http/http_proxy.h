/* HTTP proxy settings, with the rules of Go's httpproxy package, as containerd and Kubernetes use.
 */
#ifndef WIRE_HTTP_HTTP_PROXY_H
#define WIRE_HTTP_HTTP_PROXY_H

#include "lib/net/http/http_url.h"

enum { HTTP_PROXY_USERINFO_BYTES = 1536 };

struct http_proxy {
    bool https; /* the connection to the proxy itself uses TLS */
    char host[HTTP_HOST_BYTES];
    uint16_t port;
    char authorization[2 * HTTP_PROXY_USERINFO_BYTES]; /* for Proxy-Authorization, or "" */
};

/* [http[s]://][USER[:PASSWORD]@]HOST[:PORT][/], with percent-encoded credentials. -E_SYNTAX; the
 * message quotes nothing of the text. */
int http_proxy_parse(struct str text, struct http_proxy *ret_proxy, struct err *err) MUST_CHECK;

/*
 * Is `url` reached without the proxy? "localhost" and loopback addresses always are. no_proxy is a
 * comma-separated list, in any letter case:
 *
 *   *                        everything
 *   example.com              that name and its subdomains
 *   .example.com             only its subdomains; so does *.example.com
 *   10.0.0.1, 10.0.0.0/8     URLs that contain such an address; names are not resolved
 *
 * A name or address may have a port, and then matches only that port.
 */
bool http_proxy_bypassed(struct str no_proxy, const struct http_url *url);

#endif
