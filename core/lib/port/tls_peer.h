/* Settings of one TLS connection (lib/port/tls.h), for a proxy that has many kinds of peers. */
#ifndef PORT_TLS_PEER_H
#define PORT_TLS_PEER_H

#include "lib/port/tls.h"

/* For a client, before its handshake: the server's certificate must have one of these subject
 * alternative names in place of the server name, which is then only sent as SNI. Each line is a DNS
 * name, or a URI if it has a colon. Copied. -E_NOMEM; -E_UNSUPPORTED: the library is not OpenSSL.
 */
int tls_expect_names(struct tls *t, struct str names) MUST_CHECK;

/* The owner's note of how the connection was accepted. Copied. -E_NOMEM. */
int tls_set_label(struct tls *t, struct str label) MUST_CHECK;
struct str tls_label(const struct tls *t); /* empty if there is none, or t is NULL */

#endif
