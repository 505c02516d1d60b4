/* AES-256-GCM of one key under another, compatible with crypto_aead. Implemented by drivers/crypto
 * on BearSSL, so that the process that holds the keys does not initialize OpenSSL for 32 bytes. */
#ifndef PORT_KEY_WRAP_H
#define PORT_KEY_WRAP_H

#include "lib/port/crypto.h"

/* A random nonce, the encrypted key, the tag. */
enum { WRAP_OVERHEAD_BYTES = AEAD_NONCE_BYTES + AEAD_TAG_BYTES };
enum { KEY_WRAP_BYTES = WRAP_OVERHEAD_BYTES + AEAD_KEY_BYTES };

/* extra is authenticated, but not kept. */
int crypto_key_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                    const uint8_t key[AEAD_KEY_BYTES],
                    uint8_t ret_wrapped[KEY_WRAP_BYTES]) MUST_CHECK;
/* -E_CORRUPT, with zeros in ret_key. */
int crypto_key_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra,
                      const uint8_t wrapped[KEY_WRAP_BYTES],
                      uint8_t ret_key[AEAD_KEY_BYTES]) MUST_CHECK;

/* The same for any bytes. The wrapped form is WRAP_OVERHEAD_BYTES longer. */
int crypto_wrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra, struct str plain,
                uint8_t *ret_wrapped) MUST_CHECK;
int crypto_unwrap(const uint8_t with[AEAD_KEY_BYTES], struct str extra, struct str wrapped,
                  uint8_t *ret_plain) MUST_CHECK;

#endif
