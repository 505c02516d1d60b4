/* SHA-512, as some registries name contents. Implemented by drivers/crypto, as crypto.h. */
#ifndef PORT_HASH_SHA512_H
#define PORT_HASH_SHA512_H

#include <stddef.h>
#include <stdint.h>

enum { SHA512_BYTES = 64 };

struct sha512 {
    _Alignas(8) unsigned char state[256]; /* opaque; no done needed */
};
void sha512_init(struct sha512 *h);
void sha512_update(struct sha512 *h, const void *p, size_t n);
void sha512_final(struct sha512 *h, uint8_t ret_digest[SHA512_BYTES]);

#endif
