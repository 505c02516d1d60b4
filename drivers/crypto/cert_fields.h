/*
 * A certificate (RFC 5280, 4.1), parsed by OpenSSL's ASN.1 decoder. Unlike d2i_X509, this leaves
 * the public key encoded, and so does not start OpenSSL's providers: it keeps no memory.
 */
#ifndef DRIVERS_CRYPTO_CERT_FIELDS_H
#define DRIVERS_CRYPTO_CERT_FIELDS_H

#include <openssl/x509v3.h>

#include "lib/base/arena.h"

/* OpenSSL's templates need the type names. */
typedef struct {
    ASN1_INTEGER *version, *serial;
    X509_ALGOR *algorithm;
    X509_NAME *issuer, *subject;
    X509_VAL *validity;
    ASN1_STRING *key;
    ASN1_BIT_STRING *issuer_uid, *subject_uid;
    STACK_OF(X509_EXTENSION) * extensions;
} TBS_CERTIFICATE;

typedef struct {
    TBS_CERTIFICATE *tbs;
    X509_ALGOR *algorithm;
    ASN1_BIT_STRING *signature;
} SIGNED_CERTIFICATE;

struct cert_fields {
    SIGNED_CERTIFICATE *decoded;
    const TBS_CERTIFICATE *tbs;
    struct str der, key_der; /* the latter is a SubjectPublicKeyInfo */
    struct arena arena;
};

/* Takes a certificate off *rest, which is PEM with any other blocks and text, or one in DER.
 * c: zeroed or of an earlier call; it may point into the text, and needs cert_fields_done even
 * after a failure. -E_EOF: there is no more. -E_BAD_REQUEST, -E_NOMEM. */
int cert_fields_next(struct str *rest, struct cert_fields *c, struct err *err) MUST_CHECK;
/* The first one; -E_BAD_REQUEST also if there is none, or if a later one is malformed. */
int cert_fields_first(struct str pem_or_der, struct cert_fields *c, struct err *err) MUST_CHECK;
void cert_fields_done(struct cert_fields *c);
#define CLEANUP_CERT_FIELDS __attribute__((cleanup(cert_fields_done)))

/* The decoded value, which the caller frees; NULL if there is none. */
void *cert_fields_extension(const struct cert_fields *c, int nid);
/* Has it only what the cluster's CA writes, in the encoding that OpenSSL would write? That is
 * ECDSA with SHA-256, names of text, and the extensions of cert_issue. The key is not looked at. */
bool cert_fields_are_plain(const struct cert_fields *c);

static inline struct str asn1_bytes(const ASN1_STRING *s)
{
    return str_make(ASN1_STRING_get0_data(s), (size_t)ASN1_STRING_length(s));
}

#endif
