/* Certificates, keys and trust anchors from PEM, and what a certificate says. */
#ifndef DRIVERS_TLS_OPENSSL_CREDENTIALS_H
#define DRIVERS_TLS_OPENSSL_CREDENTIALS_H

#include <openssl/x509.h>

#include "lib/port/crypto.h"

struct openssl_identity {
    X509 *leaf; /* NULL: none */
    STACK_OF(X509) * issuers;
    EVP_PKEY *key;
};

/* Fails unless the key is the first certificate's and TLS can use it. Call _done in any case. */
int openssl_identity_init(struct openssl_identity *id, struct str chain_pem, struct str key_pem,
                          struct err *err) MUST_CHECK;
void openssl_identity_done(struct openssl_identity *id);

/* Parsing a certificate is slow, and a public bundle has 150. Each is parsed when a peer names it.
 */
struct openssl_anchors {
    struct openssl_anchor *all;
    size_t count;
    size_t unreadable; /* entries that were skipped, as Go skips them */
    bool indexed;
    bool pinned, accept_early; /* see tls_config */
    uint8_t pin[SHA256_BYTES];
};

/* Fails if there is text but no readable certificate. Call _done in any case. */
int openssl_anchors_init(struct openssl_anchors *a, struct str pem, struct err *err) MUST_CHECK;
void openssl_anchors_done(struct openssl_anchors *a);
/* Names the CAs in a server's certificate request, so that a browser does not offer its user
 * unrelated certificates. With a large bundle it names none, which allows all. */
bool openssl_anchors_announce(struct openssl_anchors *a, SSL *ssl) MUST_CHECK;
/* The next anchor with this subject, owned by `a`, or NULL. Start with *cursor at 0. */
X509 *openssl_anchors_next(struct openssl_anchors *a, const X509_NAME *subject, size_t *cursor);

int openssl_cert_info(X509 *cert, struct cert_info *ret_info, struct err *err) MUST_CHECK;
/* CERT_USE_SERVER and CERT_USE_CLIENT, as far as the extended key usage allows them. */
unsigned openssl_cert_use(X509 *cert);
int64_t openssl_time_s(const ASN1_TIME *t); /* 0 if malformed */

#endif
