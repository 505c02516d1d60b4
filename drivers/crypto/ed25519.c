/* See ed25519.h. Every number is kept fully reduced, modulo the prime or the group's order. */
#include "drivers/crypto/ed25519.h"

#include "base/mem.h"
#include "port/sha512.h"

enum { WORDS = 4, BITS = 256 };

struct number {
    uint64_t w[WORDS]; /* the lowest first */
};

struct point { /* extended coordinates, section 5.1.4 */
    struct number x, y, z, t;
};

static const struct number zero = {{0}}, one = {{1}};
static const struct number prime = {
    {0xffffffffffffffed, 0xffffffffffffffff, 0xffffffffffffffff, 0x7fffffffffffffff}};
static const struct number order = {
    {0x5812631a5cf5d3ed, 0x14def9dea2f79cd6, 0x0000000000000000, 0x1000000000000000}};
static const struct number curve_d = {
    {0x75eb4dca135978a3, 0x00700a4d4141d8ab, 0x8cc740797779e898, 0x52036cee2b6ffe73}};
static const struct number root_of_minus_one = {
    {0xc4ee1b274a0ea0b0, 0x2f431806ad2fe478, 0x2b4d00993dfbd7a7, 0x2b8324804fc1df0b}};
static const struct number root_exponent = {
    {0xfffffffffffffffe, 0xffffffffffffffff, 0xffffffffffffffff, 0x0fffffffffffffff}};
static const struct number base_x = {
    {0xc9562d608f25d51a, 0x692cc7609525a7b2, 0xc0a4e231fdd6dc5c, 0x216936d3cd6e53fe}};
static const struct number base_y = {
    {0x6666666666666658, 0x6666666666666666, 0x6666666666666666, 0x6666666666666666}};

/* ---- numbers ---- */

static uint64_t bit_of(const uint8_t *bytes, size_t i)
{
    return bytes[i / 8] >> (i % 8) & 1;
}

static struct number load(const uint8_t bytes[ED25519_BYTES])
{
    struct number a = zero;
    for (size_t i = 0; i < ED25519_BYTES; i++)
        a.w[i / 8] |= (uint64_t)bytes[i] << (i % 8 * 8);
    return a;
}

static void store(struct number a, uint8_t bytes[ED25519_BYTES])
{
    for (size_t i = 0; i < ED25519_BYTES; i++)
        bytes[i] = (uint8_t)(a.w[i / 8] >> (i % 8 * 8));
}

static bool equal(struct number a, struct number b) /* of public numbers */
{
    return memcmp(a.w, b.w, sizeof a.w) == 0;
}

static struct number pick(uint64_t bit, struct number if_set, struct number if_clear)
{
    volatile uint64_t hidden = -bit; /* or the compiler may make a branch of it */
    uint64_t mask = hidden;
    for (size_t i = 0; i < WORDS; i++)
        if_clear.w[i] ^= mask & (if_clear.w[i] ^ if_set.w[i]);
    return if_clear;
}

/* a - b, or a where that would be below zero. */
static struct number take_off(struct number a, struct number b)
{
    struct number less;
    uint64_t borrow = 0;
    for (size_t i = 0; i < WORDS; i++) {
        __uint128_t difference = (__uint128_t)a.w[i] - b.w[i] - borrow;
        less.w[i] = (uint64_t)difference;
        borrow = (uint64_t)(difference >> 64) & 1;
    }
    return pick(borrow, a, less);
}

/* a + b is below twice the modulus. */
static struct number add_modulo(struct number a, struct number b, struct number modulus)
{
    __uint128_t sum = 0;
    for (size_t i = 0; i < WORDS; i++) {
        sum = (sum >> 64) + a.w[i] + b.w[i];
        a.w[i] = (uint64_t)sum;
    }
    return take_off(a, modulus);
}

/* A little-endian number of any size times a factor, modulo the order. */
static struct number scalar_times(const uint8_t *bytes, size_t size, struct number factor)
{
    struct number sum = zero;
    for (size_t i = size * 8; i-- > 0;)
        sum = add_modulo(add_modulo(sum, sum, order), pick(bit_of(bytes, i), factor, zero), order);
    return sum;
}

/* ---- the field ---- */

static struct number add(struct number a, struct number b)
{
    return add_modulo(a, b, prime);
}

static struct number sub(struct number a, struct number b)
{
    return add(a, take_off(prime, b));
}

static struct number mul(struct number a, struct number b)
{
    uint64_t wide[2 * WORDS] = {0};
    __uint128_t sum = 0;
    for (size_t i = 0; i < WORDS; i++, sum = 0) {
        for (size_t k = 0; k < WORDS; k++) {
            sum = (sum >> 64) + wide[i + k] + (__uint128_t)a.w[i] * b.w[k];
            wide[i + k] = (uint64_t)sum;
        }
        wide[i + WORDS] = (uint64_t)(sum >> 64);
    }
    for (size_t i = 0; i < WORDS; i++) { /* 2^256 is 38, and 2^255 is 19 */
        sum = (sum >> 64) + wide[i] + (__uint128_t)wide[i + WORDS] * 38;
        a.w[i] = (uint64_t)sum;
    }
    a.w[WORDS - 1] &= INT64_MAX;
    return add(a, (struct number){{(uint64_t)(sum >> 63) * 19}});
}

static struct number power(struct number a, struct number public_exponent)
{
    struct number result = one;
    for (size_t i = BITS; i-- > 0;) {
        result = mul(result, result);
        if (public_exponent.w[i / 64] >> (i % 64) & 1)
            result = mul(result, a);
    }
    return result;
}

static struct number inverse(struct number a)
{
    return power(a, sub(zero, add(one, one)));
}

/* ---- the curve ---- */

static struct point point_at(struct number x, struct number y)
{
    return (struct point){x, y, one, mul(x, y)};
}

/* Complete: it also doubles. */
static struct point point_add(struct point p, struct point q)
{
    struct number a = mul(sub(p.y, p.x), sub(q.y, q.x)), b = mul(add(p.y, p.x), add(q.y, q.x));
    struct number c = mul(mul(add(p.t, p.t), q.t), curve_d), d = mul(add(p.z, p.z), q.z);
    struct number e = sub(b, a), f = sub(d, c), g = add(d, c), h = add(b, a);
    return (struct point){mul(e, f), mul(g, h), mul(f, g), mul(e, h)};
}

static struct point point_times(struct number scalar, struct point p)
{
    struct point sum = point_at(zero, one);
    for (size_t i = BITS; i-- > 0;) {
        uint64_t bit = scalar.w[i / 64] >> (i % 64) & 1;
        const struct point term = {pick(bit, p.x, zero), pick(bit, p.y, one), pick(bit, p.z, one),
                                   pick(bit, p.t, zero)};
        sum = point_add(point_add(sum, sum), term);
    }
    return sum;
}

static struct point base_times(struct number scalar)
{
    return point_times(scalar, point_at(base_x, base_y));
}

static void point_encode(struct point p, uint8_t bytes[ED25519_BYTES])
{
    struct number scale = inverse(p.z), y = mul(p.y, scale);
    y.w[WORDS - 1] |= mul(p.x, scale).w[0] << 63;
    store(y, bytes);
}

/* Section 5.1.3. */
static bool point_decode(const uint8_t bytes[ED25519_BYTES], struct point *ret_point)
{
    struct number y = load(bytes);
    uint64_t odd = bit_of(bytes, BITS - 1);
    y.w[WORDS - 1] &= INT64_MAX;
    struct number yy = mul(y, y), xx = mul(sub(yy, one), inverse(add(mul(curve_d, yy), one)));
    struct number x = power(xx, root_exponent);
    if (!equal(mul(x, x), xx))
        x = mul(x, root_of_minus_one);
    if (!equal(take_off(y, prime), y) || !equal(mul(x, x), xx) || (odd && equal(x, zero)))
        return false;
    *ret_point = point_at((x.w[0] & 1) == odd ? x : sub(zero, x), y);
    return true;
}

/* ---- signatures ---- */

/* SHA-512 of 32 bytes, 32 more unless NULL, and a message. */
static void hash(const uint8_t *first, const uint8_t *second, struct str message,
                 uint8_t ret_digest[SHA512_BYTES])
{
    struct sha512 h;
    sha512_init(&h);
    sha512_update(&h, first, ED25519_BYTES);
    if (second)
        sha512_update(&h, second, ED25519_BYTES);
    sha512_update(&h, message.p, message.n);
    sha512_final(&h, ret_digest);
    mem_wipe(&h, sizeof h);
}

static struct number hash_to_scalar(const uint8_t *first, const uint8_t *second, struct str message)
{
    uint8_t digest[SHA512_BYTES];
    hash(first, second, message, digest);
    struct number scalar = scalar_times(digest, sizeof digest, one);
    mem_wipe(digest, sizeof digest);
    return scalar;
}

/* The secret scalar, then the prefix of nonces. */
static void expand(const uint8_t seed[ED25519_BYTES], uint8_t ret_secret[SHA512_BYTES])
{
    hash(seed, NULL, STR(""), ret_secret);
    ret_secret[0] &= 0xf8;
    ret_secret[ED25519_BYTES - 1] = (ret_secret[ED25519_BYTES - 1] & 0x3f) | 0x40;
}

void ed25519_public(const uint8_t seed[ED25519_BYTES], uint8_t ret_key[ED25519_BYTES])
{
    uint8_t secret[SHA512_BYTES];
    expand(seed, secret);
    point_encode(base_times(load(secret)), ret_key);
    mem_wipe(secret, sizeof secret);
}

void ed25519_sign(const uint8_t seed[ED25519_BYTES], struct str message,
                  uint8_t ret_signature[ED25519_SIGNATURE_BYTES])
{
    uint8_t secret[SHA512_BYTES], key[ED25519_BYTES];
    expand(seed, secret);
    ed25519_public(seed, key);
    struct number nonce = hash_to_scalar(secret + ED25519_BYTES, NULL, message);
    point_encode(base_times(nonce), ret_signature);
    struct number challenge = hash_to_scalar(ret_signature, key, message);
    store(add_modulo(nonce, scalar_times(secret, ED25519_BYTES, challenge), order),
          ret_signature + ED25519_BYTES);
    mem_wipe(secret, sizeof secret);
    mem_wipe(&nonce, sizeof nonce);
}

bool ed25519_verify(const uint8_t key[ED25519_BYTES], struct str message,
                    const uint8_t signature[ED25519_SIGNATURE_BYTES])
{
    struct number s = load(signature + ED25519_BYTES);
    uint8_t r[ED25519_BYTES];
    struct point a;
    if (!equal(take_off(s, order), s) || !point_decode(key, &a))
        return false;
    a = point_times(hash_to_scalar(signature, key, message), point_at(sub(zero, a.x), a.y));
    point_encode(point_add(base_times(s), a), r);
    return memcmp(r, signature, sizeof r) == 0;
}
