/* Helpers for the files of this directory that call OpenSSL. OpenSSL initializes itself on the
 * first call that needs a provider. Each function of the port leaves the thread's error queue
 * empty, because TLS connections of the same thread read it. */
#ifndef DRIVERS_CRYPTO_OPENSSL_UTIL_H
#define DRIVERS_CRYPTO_OPENSSL_UTIL_H

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509.h>

#include "lib/port/crypto.h"

static inline const unsigned char *bytes_of(struct str s)
{
    return (const unsigned char *)(s.p ? s.p : "");
}

/* Sets err and clears the queue. Returns -code, or -E_NOMEM if that was the cause. */
int openssl_failed(struct err *err, int code, const char *message);

/* From the first PEM block of their kind. NULL: missing, malformed or encrypted. */
X509 *openssl_read_cert(struct str pem);
EVP_PKEY *openssl_read_private_key(struct str pem);
EVP_PKEY *openssl_read_public_key(struct str pem);
/* PEM or DER. */
X509_REQ *openssl_read_request(struct str text);

/* As cert_info has them. False: out of memory. */
bool openssl_public_hash(const X509 *cert, uint8_t ret_digest[SHA256_BYTES]);
int64_t openssl_issued_s(const X509 *cert, int64_t not_before_s);
bool openssl_name_id(const X509_NAME *name, uint64_t *ret_id);
bool openssl_read_time(const ASN1_TIME *t, int64_t *ret_s); /* false: malformed */
/* Fills in what both names say. -E_BAD_REQUEST, -E_NOMEM. */
int openssl_read_names(const X509_NAME *subject, const X509_NAME *issuer, struct cert_info *info,
                       struct err *err) MUST_CHECK;

enum signature_scheme {
    SCHEME_DEFAULT,   /* RSA PKCS #1 v1.5, ECDSA in DER, or Ed25519 */
    SCHEME_PSS,       /* with a salt of any length */
    SCHEME_ECDSA_RAW, /* r || s (IEEE P1363) */
    SCHEME_ED25519PH,
};
/* digest: OpenSSL's name of it; NULL for Ed25519. */
bool openssl_verify(EVP_PKEY *key, enum signature_scheme scheme, const char *digest,
                    struct str message, struct str signature);

#endif
