/* Keys and certificates without randomness: the same arguments give the same bytes. */
#ifndef PORT_CRYPTO_DERIVE_H
#define PORT_CRYPTO_DERIVE_H

#include "lib/port/crypto.h"

/* The secret must be uniformly random. */
int crypto_key_from_secret(const uint8_t secret[SHA256_BYTES], struct crypto_key **ret_key,
                           struct err *err) MUST_CHECK;
/* As cert_issue. The serial number follows from the subject's key, so publish only one
 * certificate for each key and issuer. The signature is that of RFC 6979, or RSA PKCS #1 v1.5. */
int cert_issue_reproducible(const struct cert_profile *profile, const struct crypto_key *subject,
                            const struct crypto_key *issuer_key, struct str issuer_cert_pem,
                            struct buf *out_pem, struct err *err) MUST_CHECK;

#endif
