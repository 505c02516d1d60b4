/* See port/signature.h. */
#include "port/signature.h"

#include "drivers/crypto/crypto_int.h"

#define CLEANUP_KEY __attribute__((cleanup(mbedtls_pk_free)))

enum { RSA_MIN_BITS = 2048 };

static bool parse(mbedtls_pk_context *key, struct str pem)
{
    CLEANUP_FREE char *text = crypto_terminated(pem);
    crypto_setup();
    mbedtls_pk_init(key);
    return text && mbedtls_pk_parse_public_key(key, (const unsigned char *)text, pem.n + 1) == 0 &&
           (mbedtls_pk_can_do(key, MBEDTLS_PK_ECDSA) || mbedtls_pk_get_bitlen(key) >= RSA_MIN_BITS);
}

bool signature_key_ok(struct str key_pem)
{
    CLEANUP_KEY mbedtls_pk_context key;
    return parse(&key, key_pem);
}

bool signature_verify(struct str key_pem, struct str message, struct str signature)
{
    CLEANUP_KEY mbedtls_pk_context key;
    uint8_t digest[SHA256_BYTES];
    sha256_of(message, digest);
    return parse(&key, key_pem) &&
           mbedtls_pk_verify(&key, MBEDTLS_MD_SHA256, digest, sizeof digest,
                             (const unsigned char *)signature.p, signature.n) == 0;
}
