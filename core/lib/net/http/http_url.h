/* http and https URLs: what registries, issuers and etcd are named by. */
#ifndef WIRE_HTTP_HTTP_URL_H
#define WIRE_HTTP_HTTP_URL_H

#include "lib/base/str.h"

enum { HTTP_URL_BYTES = 4096, HTTP_HOST_BYTES = 256 };

struct http_url {
    bool https;
    char host[HTTP_HOST_BYTES]; /* without brackets */
    uint16_t port;
    char target[HTTP_URL_BYTES]; /* path and query, begins with '/' */
};

/* -E_SYNTAX: not http(s), user information, control characters, spaces, too long. */
int http_url_parse(struct str text, struct http_url *ret_url, struct err *err) MUST_CHECK;
/* A Location header against the URL that responded with it: any reference of RFC 3986, section 5.2. */
int http_url_resolve(const struct http_url *base, struct str location, struct http_url *ret_url,
                     struct err *err) MUST_CHECK;
bool http_url_same_origin(const struct http_url *a, const struct http_url *b);
/* "host", "host:port", "[v6]:port": what a Host header says. */
void http_url_host(const struct http_url *u, char ret_host[HTTP_HOST_BYTES + 16]);

#endif
