/* Upgrades through a reverse proxy (RFC 9110, section 7.8). */
#ifndef WIRE_HTTP_HTTP_UPGRADE_H
#define WIRE_HTTP_HTTP_UPGRADE_H

#include "lib/net/http/http1.h"

/* The one protocol of the Upgrade header that may be relayed: "websocket" if it is listed, else the
 * first. Never one that carries HTTP requests, such as h2c or TLS, because those would bypass the
 * proxy's routes. Empty: there is none. */
struct str http_upgrade_protocol(const struct http_head *head);
/* A request with such a protocol is then an upgrade, unless a strict parser finds a chunked body.
 */
void http1_allow_any_upgrade(struct http1 *h);

#endif
