/* Decoding of base64 (RFC 4648). Secrets are random text, so no branch depends on a digit. */
#include "lib/base/base64.h"

#define DIGIT(c, c62, c63)                       \
    ((c) >= 'A' && (c) <= 'Z'   ? (c) - 'A'      \
     : (c) >= 'a' && (c) <= 'z' ? (c) - 'a' + 26 \
     : (c) >= '0' && (c) <= '9' ? (c) - '0' + 52 \
     : (c) == (c62)             ? 62             \
     : (c) == (c63)             ? 63             \
                                : -1)
#define DIGITS_4(c, x, y) \
    DIGIT(c, x, y), DIGIT((c) + 1, x, y), DIGIT((c) + 2, x, y), DIGIT((c) + 3, x, y)
#define DIGITS_16(c, x, y) \
    DIGITS_4(c, x, y), DIGITS_4((c) + 4, x, y), DIGITS_4((c) + 8, x, y), DIGITS_4((c) + 12, x, y)
#define DIGITS_64(c, x, y)                                                    \
    DIGITS_16(c, x, y), DIGITS_16((c) + 16, x, y), DIGITS_16((c) + 32, x, y), \
        DIGITS_16((c) + 48, x, y)

static const int8_t standard_digits[256] = {DIGITS_64(0, '+', '/'), DIGITS_64(64, '+', '/'),
                                            [128 ... 255] = -1};
static const int8_t url_digits[256] = {DIGITS_64(0, '-', '_'), DIGITS_64(64, '-', '_'),
                                       [128 ... 255] = -1};

#if defined(__x86_64__)
typedef char lane __attribute__((vector_size(32)));
typedef uint32_t groups __attribute__((vector_size(32)));
typedef short pairs __attribute__((vector_size(32)));

enum { PREFETCH_BYTES = 2048 }; /* the processor's own prefetching stops at each page */

/* Each round writes 4 bytes too many, so it leaves at least 8 digits. */
__attribute__((target("avx2"))) static size_t decode_avx2(unsigned char *to, struct str s)
{
    const lane order = {2, 1, 0, 6, 5, 4, 10, 9, 8, 14, 13, 12, 0, 0, 0, 0,
                        2, 1, 0, 6, 5, 4, 10, 9, 8, 14, 13, 12, 0, 0, 0, 0};
    size_t at = 0;
    for (; at + sizeof(lane) + 8 <= s.n; at += sizeof(lane), to += 24) {
        lane c;
        memcpy(&c, s.p + at, sizeof c);
        __builtin_prefetch(s.p + at + PREFETCH_BYTES);
        const lane upper = (c >= 'A') & (c <= 'Z'), lower = (c >= 'a') & (c <= 'z');
        const lane number = (c >= '0') & (c <= '9'), plus = c == '+', slash = c == '/';
        if (__builtin_ia32_pmovmskb256(upper | lower | number | plus | slash) != -1)
            break;
        const lane digits = c + ((upper & -'A') | (lower & (26 - 'a')) | (number & (52 - '0')) |
                                 (plus & (62 - '+')) | (slash & (63 - '/')));
        /* Each product shifts the first of two neighbors, by 6 bits and then by 12. */
        const pairs halves = __builtin_ia32_pmaddubsw256(digits, (lane)((groups){0} + 0x01400140));
        const lane whole =
            (lane)__builtin_ia32_pmaddwd256(halves, (pairs)((groups){0} + 0x00011000));
        const lane bytes = __builtin_ia32_pshufb256(whole, order);
        memcpy(to, &bytes, 16);
        memcpy(to + 12, (const char *)&bytes + 16, 16);
    }
    return at;
}

/* Decodes some groups of the standard alphabet, and returns the number of their digits. */
static size_t decode_bulk(unsigned char *to, struct str s)
{
    return __builtin_cpu_supports("avx2") ? decode_avx2(to, s) : 0;
}
#else
static size_t decode_bulk(unsigned char *to, struct str s)
{
    (void)to, (void)s;
    return 0;
}
#endif

static struct str without_padding(struct str s)
{
    for (int i = 0; i < 2 && s.n && s.p[s.n - 1] == '='; i++)
        s.n--;
    return s;
}

size_t base64_decoded_size(struct str text)
{
    return without_padding(text).n * 3 / 4;
}

/* 24 bits; an invalid digit sets the higher ones. */
static inline uint32_t group_of(const int8_t *digits, const char *text)
{
    const unsigned char *c = (const unsigned char *)text;
    return (uint32_t)digits[c[0]] << 18 | (uint32_t)digits[c[1]] << 12 |
           (uint32_t)digits[c[2]] << 6 | (uint32_t)digits[c[3]];
}

static int decode(unsigned char *to, size_t *ret_n, struct str padded, const int8_t *digits)
{
    const struct str s = without_padding(padded);
    if (s.n % 4 == 1 || (padded.n % 4 && (digits == standard_digits || s.n < padded.n)))
        return -E_SYNTAX;
    size_t at = digits == standard_digits ? decode_bulk(to, s) : 0, n = at / 4 * 3;
    for (; at + 4 <= s.n; at += 4) {
        const uint32_t group = group_of(digits, s.p + at);
        if (group >> 24)
            return -E_SYNTAX;
        to[n++] = (unsigned char)(group >> 16);
        to[n++] = (unsigned char)(group >> 8);
        to[n++] = (unsigned char)group;
    }
    if (at < s.n) {
        char last[] = "AAAA";
        const uint32_t group = group_of(digits, memcpy(last, s.p + at, s.n - at));
        if (group >> 24)
            return -E_SYNTAX;
        to[n++] = (unsigned char)(group >> 16);
        if (s.n - at == 3)
            to[n++] = (unsigned char)(group >> 8);
    }
    *ret_n = n;
    return 0;
}

int base64_decode(void *dst, size_t *ret_n, struct str s)
{
    return decode(dst, ret_n, s, standard_digits);
}

int base64url_decode(void *dst, size_t *ret_n, struct str s)
{
    return decode(dst, ret_n, s, url_digits);
}
