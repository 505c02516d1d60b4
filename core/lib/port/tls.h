/*
 * TLS as an engine without I/O: bytes of the network go in and come out through two buffers,
 * plain text through two calls. drivers/tls implements it.
 *
 * A context holds what connections share (certificate, key, trust, ALPN) and must outlive them.
 */
#ifndef PORT_TLS_H
#define PORT_TLS_H

#include "lib/base/buf.h"
#include "lib/port/crypto.h"

struct tls_context;
struct tls;

enum tls_peer_auth {
    TLS_PEER_NONE,     /* client: do not verify the server (tests); server: ask for none */
    TLS_PEER_OPTIONAL, /* server: ask; a presented certificate that fails is reported, not fatal */
    TLS_PEER_REQUIRED, /* must chain to `trust`; client: and match the name */
};

enum tls_library {
    TLS_OPENSSL, /* for any peer */
    TLS_MBEDTLS, /* saves memory in a client of its own cluster; with an unusual CA, OpenSSL */
};

/* PEM may have a byte order mark, CRLF, and text or other blocks in between. Keys are unencrypted
 * PKCS #1, PKCS #8 or SEC 1. Nothing but `alpn` needs to outlive tls_context_new. */
struct tls_config {
    enum tls_library library;
    bool server;
    struct str cert_chain_pem, key_pem; /* may be empty for a client without identity */
    struct str trust_pem;               /* trust anchors, self-signed or not; a system bundle is fine */
    /* Empty, or the SHA-256 of a SubjectPublicKeyInfo (RFC 7469); OpenSSL, not `lazy`. A server also
     * trusts a CA with that key in the client's chain. A client accepts only a server whose own
     * certificate has that key, whatever its names and issuer. */
    struct str trust_pin;
    bool accept_early; /* certificates that are not valid yet: the clock may be behind; OpenSSL */
    enum tls_peer_auth peer;
    /* Of a client: a connection takes up the session of one before it, without the costly arithmetic
     * of keys, if the server still knows it. All connections must be to one server; they speak
     * TLS 1.2, in which a session keeps the client's certificate. */
    bool resume; /* of a server that asks for no certificate: it resumes sessions of TLS 1.3 too */
    /* For credentials that the cluster issued: the library is initialised and the PEM is parsed by the
     * first tls_new, which logs any error. A context that is never used then costs no memory. */
    bool lazy;
    bool updatable; /* by tls_context_update */
    const char *const *alpn; /* NULL-terminated, in order of preference, or NULL; kept */
};

int tls_context_new(const struct tls_config *c, struct tls_context **ret_ctx, struct err *err) MUST_CHECK;
/* New connections get this configuration, of the same library; on failure nothing changes. Open
 * connections go on. But if a trust anchor was dropped, reading and writing fail on those whose
 * peer's certificate is not signed directly by a remaining one. */
int tls_context_update(struct tls_context *ctx, const struct tls_config *c, struct err *err) MUST_CHECK;
void tls_context_free(struct tls_context *ctx); /* refused by assertion while connections live */
void tls_context_release(struct tls_context *ctx); /* freed with its last connection; accepts NULL */

/* server_name: for a client, what is verified and sent as SNI (a name or an IP); with TLS_PEER_NONE
 * it may be "", and nothing is sent. */
int tls_new(struct tls_context *ctx, const char *server_name, struct tls **ret_tls) MUST_CHECK;
void tls_free(struct tls *t) __asm__("keelson_tls_free"); /* libssl has an internal tls_free */

/*
 * Feed what came from the network (buffered inside, bounded), then call tls_handshake until it
 * returns 0, then tls_read/tls_write. After every call send what tls_output holds (and
 * buf_consume it). -E_AGAIN: more network input is needed.
 */
int tls_feed(struct tls *t, struct str from_network) MUST_CHECK;
void tls_feed_end(struct tls *t); /* the peer closed the transport */
struct buf *tls_output(struct tls *t);
int tls_handshake(struct tls *t, struct err *err) MUST_CHECK;
ssize_t tls_read(struct tls *t, void *p, size_t n);        /* bytes, 0 at close_notify, -E_* */
ssize_t tls_write(struct tls *t, const void *p, size_t n); /* takes all while output has room */
void tls_shutdown(struct tls *t);                          /* queues close_notify */
/* Why tls_read failed, or NULL if its result says it all. In TLS 1.3 a client learns only there that
 * its certificate was refused. Valid until tls_free. */
const char *tls_read_error(const struct tls *t);

const char *tls_alpn(const struct tls *t);    /* chosen protocol or NULL */
const char *tls_version(const struct tls *t); /* "TLSv1.3" */
/* 0 and the peer's certificate when it presented a valid one; -E_NOT_FOUND: none presented;
 * -E_UNAUTHORIZED with the reason in err: presented but not acceptable. */
int tls_peer_cert(const struct tls *t, struct cert_info *ret_info, struct err *err) MUST_CHECK;
/* True, and the certificate, if a client's was rejected only because it has expired. */
bool tls_peer_expired_cert(const struct tls *t, struct cert_info *ret_info);
/* Its context has been updated since: it should not be kept for later requests. Accepts NULL. */
bool tls_outdated(const struct tls *t);

#endif
