/* HMAC by mbedTLS: its callers authenticate a few bytes, some in processes that do not initialize
 * OpenSSL. See port/crypto.h. */
#include <mbedtls/md.h>

#include "drivers/crypto/crypto_int.h"

int hmac_sha256(struct str key, struct str message, uint8_t ret_digest[SHA256_BYTES])
{
    crypto_setup();
    int rc = mbedtls_md_hmac(mbedtls_md_info_from_type(MBEDTLS_MD_SHA256), (const uint8_t *)key.p,
                             key.n, (const uint8_t *)message.p, message.n, ret_digest);
    return rc ? -E_NOMEM : 0;
}
