/*
 * TLS between control-plane replicas, as an engine without I/O whose buffers are its own: TLS 1.2,
 * ECDHE-ECDSA on P-256, AES-128-GCM or ChaCha20-Poly1305, both ends with a certificate of the peer
 * CA, which signs nothing else. drivers/tls/bearssl implements it; it allocates nothing after
 * peer_tls_new.
 *
 * Bytes move through windows into the engine's buffers: ask for one, fill or empty a part of it,
 * say how much. A window is valid until the next call for the same engine.
 */
#ifndef PORT_PEER_TLS_H
#define PORT_PEER_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/str.h"

/* Certificate, key and trust, decoded. References are counted by one thread: a connection holds one. */
struct peer_tls_identity;
/* PEM; cert_pem may be a chain, and ca_pem a bundle. -E_INVALID with why: not a P-256 key, not a certificate; -E_NOMEM. */
int peer_tls_identity_new(struct str cert_pem, struct str key_pem, struct str ca_pem,
                          struct peer_tls_identity **ret_identity, struct err *err) MUST_CHECK;
struct peer_tls_identity *peer_tls_identity_ref(struct peer_tls_identity *id);
void peer_tls_identity_unref(struct peer_tls_identity *id); /* accepts NULL */

enum { PEER_TLS_NAME = 64 };

struct peer_tls;
/* name: of a client, whom the other end's certificate must name; NULL: this is the server, who
 * reads the client's name with peer_tls_name. now_s: seconds since 1970, for validity. */
int peer_tls_new(struct peer_tls_identity *id, const char *name, int64_t now_s, struct peer_tls **ret_tls) MUST_CHECK;
void peer_tls_free(struct peer_tls *t); /* accepts NULL */

enum peer_tls_window {
    PEER_TLS_FROM_NETWORK, /* to fill */
    PEER_TLS_TO_NETWORK,   /* to empty */
    PEER_TLS_READ,         /* plain text that arrived: to empty */
    PEER_TLS_WRITE,        /* plain text to send: to fill; nothing before the handshake is done */
};
/* NULL and 0 when there is nothing to do in that direction now. */
void *peer_tls_window(struct peer_tls *t, enum peer_tls_window which, size_t *ret_n);
void peer_tls_done(struct peer_tls *t, enum peer_tls_window which, size_t n); /* n <= the window's */
/* Makes what was written so far a record to send. */
void peer_tls_flush(struct peer_tls *t);

bool peer_tls_open(const struct peer_tls *t); /* the handshake is done, and nothing has failed */
/* 0, or why the connection is over: -E_UNAUTHORIZED (certificate or name), -E_CLOSED, -E_INVALID;
 * *ret_text says it. */
int peer_tls_error(const struct peer_tls *t, const char **ret_text);
/* The name in the other end's certificate ("" before the handshake is done). */
const char *peer_tls_name(const struct peer_tls *t);

#endif
