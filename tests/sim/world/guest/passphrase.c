/* Derives keys from passphrases in one round, through the linker's --wrap. */
#include "lib/port/crypto.h"

typeof(crypto_pbkdf2) __real_crypto_pbkdf2, __wrap_crypto_pbkdf2;

int __wrap_crypto_pbkdf2(struct str passphrase, struct str salt, uint32_t rounds,
                         uint8_t ret_key[SHA256_BYTES])
{
    (void)rounds;
    return __real_crypto_pbkdf2(passphrase, salt, 1, ret_key);
}
