/* Ed25519 (RFC 8032) by libsodium: neither mbedTLS nor BearSSL has it. */
#ifndef DRIVERS_CRYPTO_ED25519_H
#define DRIVERS_CRYPTO_ED25519_H

#include "base/str.h"

enum { ED25519_BYTES = 32, ED25519_SIGNATURE_BYTES = 64 };

/* DER (RFC 8410): the AlgorithmIdentifier, and a SubjectPublicKeyInfo up to the key's bytes. */
#define ED25519_ALGORITHM "\x30\x05\x06\x03\x2b\x65\x70"
#define ED25519_KEY_HEAD  "\x30\x2a" ED25519_ALGORITHM "\x03\x21\x00"

void ed25519_public(const uint8_t seed[ED25519_BYTES], uint8_t ret_key[ED25519_BYTES]);
void ed25519_sign(const uint8_t seed[ED25519_BYTES], struct str message,
                  uint8_t ret_signature[ED25519_SIGNATURE_BYTES]);
bool ed25519_verify(const uint8_t key[ED25519_BYTES], struct str message,
                    const uint8_t signature[ED25519_SIGNATURE_BYTES]);

#endif
