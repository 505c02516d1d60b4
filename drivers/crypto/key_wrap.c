/* See port/key_wrap.h. */
#include "port/key_wrap.h"

#include <mbedtls/gcm.h>

#include "drivers/crypto/crypto_int.h"

#define CLEANUP_GCM __attribute__((cleanup(mbedtls_gcm_free)))

enum { KEY_AT = AEAD_NONCE_BYTES, TAG_AT = KEY_AT + AEAD_KEY_BYTES };

static bool begin(mbedtls_gcm_context *gcm, const uint8_t key[AEAD_KEY_BYTES])
{
    crypto_setup();
    mbedtls_gcm_init(gcm);
    return mbedtls_gcm_setkey(gcm, MBEDTLS_CIPHER_ID_AES, key, AEAD_KEY_BYTES * 8) == 0;
}

int crypto_key_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                    const uint8_t key[AEAD_KEY_BYTES], uint8_t ret_wrapped[KEY_WRAP_BYTES])
{
    CLEANUP_GCM mbedtls_gcm_context gcm;
    if (!begin(&gcm, with))
        return -E_NOMEM;
    crypto_random(ret_wrapped, AEAD_NONCE_BYTES);
    int rc = mbedtls_gcm_crypt_and_tag(&gcm, MBEDTLS_GCM_ENCRYPT, AEAD_KEY_BYTES, ret_wrapped,
                                       AEAD_NONCE_BYTES, (const uint8_t *)extra.p, extra.n, key,
                                       ret_wrapped + KEY_AT, AEAD_TAG_BYTES, ret_wrapped + TAG_AT);
    return rc ? -E_INTERNAL : 0;
}

int crypto_key_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                      const uint8_t wrapped[KEY_WRAP_BYTES], uint8_t ret_key[AEAD_KEY_BYTES])
{
    CLEANUP_GCM mbedtls_gcm_context gcm;
    if (!begin(&gcm, with))
        return -E_NOMEM;
    int rc = mbedtls_gcm_auth_decrypt(&gcm, AEAD_KEY_BYTES, wrapped, AEAD_NONCE_BYTES,
                                      (const uint8_t *)extra.p, extra.n, wrapped + TAG_AT,
                                      AEAD_TAG_BYTES, wrapped + KEY_AT, ret_key);
    return rc ? -E_CORRUPT : 0;
}
