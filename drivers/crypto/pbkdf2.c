/* PBKDF2 by OpenSSL. See lib/port/crypto.h. */
#include <limits.h>

#include "drivers/crypto/openssl_util.h"
#include "lib/base/assert.h"
#include "lib/port/crypto.h"

int crypto_pbkdf2(struct str passphrase, struct str salt, uint32_t rounds,
                  uint8_t ret_key[SHA256_BYTES])
{
    ASSERT(rounds > 0 && rounds <= INT_MAX && passphrase.n <= INT_MAX && salt.n <= INT_MAX);
    if (PKCS5_PBKDF2_HMAC(passphrase.p, (int)passphrase.n, bytes_of(salt), (int)salt.n, (int)rounds,
                          EVP_sha256(), SHA256_BYTES, ret_key))
        return 0;
    ERR_clear_error();
    return -E_NOMEM;
}
