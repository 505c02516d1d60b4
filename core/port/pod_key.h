/* Key generation for pod certificates, and the certificate fields that the API server validates.
 * Implemented by drivers/crypto, like crypto.h. */
#ifndef PORT_POD_KEY_H
#define PORT_POD_KEY_H

#include "port/crypto.h"

struct pod_key;

/* type: RSA3072, RSA4096, ECDSAP256, ECDSAP384, ECDSAP521, ED25519; else -E_UNSUPPORTED. */
int pod_key_new(const char *type, struct pod_key **ret_key) MUST_CHECK;
void pod_key_free(struct pod_key *k); /* wipes it; accepts NULL */
/* Works for some milliseconds. -E_AGAIN: call again (RSA takes seconds); 0: it is made. After
 * another error it can only be freed. */
int pod_key_make(struct pod_key *k) MUST_CHECK;
/* Of a key that is made, DER, the key's own: PKCS #8, and a PKCS #10 request without any name. */
struct str pod_key_private(const struct pod_key *k);
struct str pod_key_request(const struct pod_key *k);

struct cert_outline {
    bool is_ca;
    int64_t not_before_s, not_after_s;
    uint8_t fingerprint[SHA256_BYTES], public_hash[SHA256_BYTES]; /* see cert_public_hash */
};
/* Of the first certificate, whatever its algorithms and extensions are; nothing is verified.
 * -E_SYNTAX, -E_NOMEM. */
int cert_outline(struct str pem, struct cert_outline *ret_outline) MUST_CHECK;

#endif
