/*
 * SHA-2, SHA-1, random bytes, UUIDs and constant-time comparison. See port/crypto.h.
 *
 * The digests are OpenSSL's low-level functions. Unlike EVP they neither allocate nor initialize
 * the providers, so any process may call them, PID 1 included.
 */
#define OPENSSL_API_COMPAT 10101
#include <openssl/crypto.h>
#include <openssl/sha.h>
#include <sys/random.h>

#include "lib/port/crypto.h"
#include "lib/port/hash/sha512.h"

_Static_assert(sizeof(SHA256_CTX) <= sizeof(struct sha256), "sha256 state fits");
_Static_assert(sizeof(SHA512_CTX) <= sizeof(struct sha512), "sha512 state fits");

void sha256_init(struct sha256 *h)
{
    SHA256_Init((void *)h->state);
}

void sha256_update(struct sha256 *h, const void *p, size_t n)
{
    SHA256_Update((void *)h->state, p, n);
}

void sha256_final(struct sha256 *h, uint8_t ret_digest[SHA256_BYTES])
{
    SHA256_Final(ret_digest, (void *)h->state);
}

void sha256_of(struct str s, uint8_t ret_digest[SHA256_BYTES])
{
    struct sha256 h;
    sha256_init(&h);
    sha256_update(&h, s.p, s.n);
    sha256_final(&h, ret_digest);
}

void sha512_init(struct sha512 *h)
{
    SHA512_Init((void *)h->state);
}

void sha512_update(struct sha512 *h, const void *p, size_t n)
{
    SHA512_Update((void *)h->state, p, n);
}

void sha512_final(struct sha512 *h, uint8_t ret_digest[SHA512_BYTES])
{
    SHA512_Final(ret_digest, (void *)h->state);
}

void sha1_of(struct str s, uint8_t ret_digest[20])
{
    SHA_CTX h;
    SHA1_Init(&h);
    SHA1_Update(&h, s.p, s.n);
    SHA1_Final(ret_digest, &h);
}

void crypto_random(void *p, size_t n)
{
    char *at = p;
    while (n) {
        ssize_t got = getrandom(at, n, 0);
        if (got < 0)
            continue; /* a signal; nothing else can fail here */
        at += got;
        n -= (size_t)got;
    }
}

void crypto_uuid(char ret_uuid[37])
{
    uint8_t b[16];
    char hex[33];
    crypto_random(b, sizeof b);
    b[6] = (uint8_t)((b[6] & 0x0f) | 0x40);
    b[8] = (uint8_t)((b[8] & 0x3f) | 0x80);
    hex_encode(hex, b, sizeof b);
    char *to = ret_uuid;
    for (int i = 0; i < 32; i++) {
        if (i == 8 || i == 12 || i == 16 || i == 20)
            *to++ = '-';
        *to++ = hex[i];
    }
    *to = 0;
}

bool crypto_equal(const void *a, const void *b, size_t n)
{
    return CRYPTO_memcmp(a, b, n) == 0;
}
