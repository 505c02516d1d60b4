/* MD5 (RFC 1321), for protocols that require it as a checksum. It protects against no attacker. */
#ifndef PORT_MD5_H
#define PORT_MD5_H

#include <stddef.h>
#include <stdint.h>

enum { MD5_BYTES = 16 };

struct md5 {
    _Alignas(8) unsigned char state[128]; /* opaque; no done needed */
};

void md5_init(struct md5 *h);
void md5_update(struct md5 *h, const void *p, size_t n);
void md5_final(struct md5 *h, uint8_t ret_digest[MD5_BYTES]);

#endif
