/* Hashes of byte strings. See str.h. Words are read as little-endian. */
#include "lib/base/str.h"

static uint64_t process_key[2];

void str_hash_seed(const uint8_t key[16])
{
    memcpy(process_key, key, sizeof process_key);
}

static inline uint64_t word_at(const char *p)
{
    uint64_t word;
    memcpy(&word, p, sizeof word);
    return word;
}

/* The 0 to 7 bytes that follow the last whole word. */
static inline uint64_t partial_word(struct str s)
{
    const size_t n = s.n % 8;
    if (n && s.n > 8)
        return word_at(s.p + s.n - 8) >> 8 * (8 - n);
    uint64_t word = 0;
    for (size_t i = 0; i < n; i++)
        word |= (uint64_t)(unsigned char)s.p[i] << 8 * i;
    return word;
}

static inline uint64_t rotate(uint64_t x, unsigned bits)
{
    return x << bits | x >> (64 - bits);
}

struct sip {
    uint64_t v0, v1, v2, v3;
};

static inline __attribute__((always_inline)) void sip_round(struct sip *s, uint64_t word)
{
    s->v3 ^= word;
    s->v0 += s->v1;
    s->v2 += s->v3;
    s->v1 = rotate(s->v1, 13) ^ s->v0;
    s->v3 = rotate(s->v3, 16) ^ s->v2;
    s->v0 = rotate(s->v0, 32) + s->v3;
    s->v2 += s->v1;
    s->v1 = rotate(s->v1, 17) ^ s->v2;
    s->v3 = rotate(s->v3, 21) ^ s->v0;
    s->v2 = rotate(s->v2, 32);
    s->v0 ^= word;
}

/* Aumasson and Bernstein, "SipHash: a fast short-input PRF", section 2. Each word has one round,
 * and the three final rounds have no word. */
uint64_t str_hash(struct str s)
{
    struct sip h = {process_key[0] ^ 0x736f6d6570736575u, process_key[1] ^ 0x646f72616e646f6du,
                    process_key[0] ^ 0x6c7967656e657261u, process_key[1] ^ 0x7465646279746573u};
    for (size_t at = 0; at + 8 <= s.n; at += 8)
        sip_round(&h, word_at(s.p + at));
    sip_round(&h, partial_word(s) | (uint64_t)s.n << 56);
    h.v2 ^= 0xff;
    sip_round(&h, 0);
    sip_round(&h, 0);
    sip_round(&h, 0);
    return h.v0 ^ h.v1 ^ h.v2 ^ h.v3;
}

static uint64_t mix(uint64_t a, uint64_t b)
{
    const __uint128_t product = (__uint128_t)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

uint64_t str_hash_stable(struct str s)
{
    uint64_t h = 0x9e3779b97f4a7c15u ^ s.n;
    for (size_t at = 0; at + 8 <= s.n; at += 8)
        h = mix(h ^ word_at(s.p + at), 0xa0761d6478bd642fu);
    return mix(h ^ partial_word(s), 0xe7037ed1a0b428dbu);
}
