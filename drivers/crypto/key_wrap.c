/* See port/key_wrap.h. */
#include "port/key_wrap.h"

#include <mbedtls/gcm.h>

#include "drivers/crypto/crypto_int.h"

#define CLEANUP_GCM __attribute__((cleanup(mbedtls_gcm_free)))

static bool begin(mbedtls_gcm_context *gcm, const uint8_t key[AEAD_KEY_BYTES])
{
    crypto_setup();
    mbedtls_gcm_init(gcm);
    return mbedtls_gcm_setkey(gcm, MBEDTLS_CIPHER_ID_AES, key, AEAD_KEY_BYTES * 8) == 0;
}

int crypto_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra, struct str plain,
                uint8_t *ret_wrapped)
{
    CLEANUP_GCM mbedtls_gcm_context gcm;
    uint8_t *body = ret_wrapped + AEAD_NONCE_BYTES;
    if (!begin(&gcm, with))
        return -E_NOMEM;
    crypto_random(ret_wrapped, AEAD_NONCE_BYTES);
    int rc = mbedtls_gcm_crypt_and_tag(
        &gcm, MBEDTLS_GCM_ENCRYPT, plain.n, ret_wrapped, AEAD_NONCE_BYTES, (const uint8_t *)extra.p,
        extra.n, (const uint8_t *)plain.p, body, AEAD_TAG_BYTES, body + plain.n);
    return rc ? -E_INTERNAL : 0;
}

int crypto_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra, struct str wrapped,
                  uint8_t *ret_plain)
{
    CLEANUP_GCM mbedtls_gcm_context gcm;
    if (!begin(&gcm, with))
        return -E_NOMEM;
    if (wrapped.n < WRAP_OVERHEAD_BYTES)
        return -E_CORRUPT;
    const uint8_t *nonce = (const uint8_t *)wrapped.p, *body = nonce + AEAD_NONCE_BYTES;
    const size_t n = wrapped.n - WRAP_OVERHEAD_BYTES;
    int rc = mbedtls_gcm_auth_decrypt(&gcm, n, nonce, AEAD_NONCE_BYTES, (const uint8_t *)extra.p,
                                      extra.n, body + n, AEAD_TAG_BYTES, body, ret_plain);
    return rc ? -E_CORRUPT : 0;
}

int crypto_key_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                    const uint8_t key[AEAD_KEY_BYTES], uint8_t ret_wrapped[KEY_WRAP_BYTES])
{
    return crypto_wrap(with, extra, str_make(key, AEAD_KEY_BYTES), ret_wrapped);
}

int crypto_key_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                      const uint8_t wrapped[KEY_WRAP_BYTES], uint8_t ret_key[AEAD_KEY_BYTES])
{
    return crypto_unwrap(with, extra, str_make(wrapped, KEY_WRAP_BYTES), ret_key);
}
