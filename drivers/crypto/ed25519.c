/* See ed25519.h. */
#include "drivers/crypto/ed25519.h"

#include <sodium/crypto_sign_ed25519.h>

#include "base/mem.h"

void ed25519_public(const uint8_t seed[ED25519_BYTES], uint8_t ret_key[ED25519_BYTES])
{
    uint8_t secret[crypto_sign_ed25519_SECRETKEYBYTES];
    crypto_sign_ed25519_seed_keypair(ret_key, secret, seed);
    mem_wipe(secret, sizeof secret);
}

void ed25519_sign(const uint8_t seed[ED25519_BYTES], struct str message,
                  uint8_t ret_signature[ED25519_SIGNATURE_BYTES])
{
    uint8_t key[ED25519_BYTES], secret[crypto_sign_ed25519_SECRETKEYBYTES];
    crypto_sign_ed25519_seed_keypair(key, secret, seed);
    crypto_sign_ed25519_detached(ret_signature, NULL, (const uint8_t *)message.p, message.n,
                                 secret);
    mem_wipe(secret, sizeof secret);
}

bool ed25519_verify(const uint8_t key[ED25519_BYTES], struct str message,
                    const uint8_t signature[ED25519_SIGNATURE_BYTES])
{
    return crypto_sign_ed25519_verify_detached(signature, (const uint8_t *)message.p, message.n,
                                               key) == 0;
}
