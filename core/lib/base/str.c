/* Views of bytes: comparison, search, numbers, hex, base64, hashing. See str.h. */
#include "lib/base/str.h"

#include <limits.h>

int str_cmp(struct str a, struct str b)
{
    size_t n = a.n < b.n ? a.n : b.n;
    int c = n ? memcmp(a.p, b.p, n) : 0;
    if (c)
        return c;
    return (a.n > b.n) - (a.n < b.n);
}

static char lower(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c + 32) : c;
}

bool str_eq_nocase(struct str a, struct str b)
{
    if (a.n != b.n)
        return false;
    for (size_t i = 0; i < a.n; i++)
        if (a.p[i] != b.p[i] && lower(a.p[i]) != lower(b.p[i]))
            return false;
    return true;
}

bool str_starts(struct str s, struct str prefix)
{
    return s.n >= prefix.n && (prefix.n == 0 || memcmp(s.p, prefix.p, prefix.n) == 0);
}

bool str_ends(struct str s, struct str suffix)
{
    return s.n >= suffix.n &&
           (suffix.n == 0 || memcmp(s.p + s.n - suffix.n, suffix.p, suffix.n) == 0);
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

struct str str_trim(struct str s)
{
    while (s.n && is_space(s.p[0]))
        s.p++, s.n--;
    while (s.n && is_space(s.p[s.n - 1]))
        s.n--;
    return s;
}

ptrdiff_t str_find_byte(struct str s, char c)
{
    const char *hit = s.n ? memchr(s.p, c, s.n) : NULL;
    return hit ? hit - s.p : -1;
}

typedef char lane __attribute__((vector_size(16)));

static inline lane equal_bytes(const char *p, char c)
{
    lane v;
    memcpy(&v, p, sizeof v);
    return (lane)(v == c);
}

/* Tests sixteen places at once for three of the needle's bytes. The first byte is not one of them: in JSON,
 * it is often a quote. */
ptrdiff_t str_find(struct str s, struct str needle)
{
    enum { SHORT_NEEDLE = 64 };
    typedef uint64_t halves __attribute__((vector_size(16)));
    if (needle.n == 0 || needle.n > s.n)
        return needle.n ? -1 : 0;
    if (needle.n > SHORT_NEEDLE) { /* comparing it at many places could take the product of both lengths */
        const char *hit = memmem(s.p, s.n, needle.p, needle.n);
        return hit ? hit - s.p : -1;
    }
    const size_t places = s.n - needle.n + 1, second = needle.n > 1, middle = needle.n / 2, last = needle.n - 1;
    const char a = needle.p[second], b = needle.p[middle], c = needle.p[last];
    size_t i = 0;
    for (; i + sizeof(lane) <= places; i += sizeof(lane)) {
        const char *p = s.p + i;
        const halves all = (halves)(equal_bytes(p + second, a) & equal_bytes(p + middle, b) & equal_bytes(p + last, c));
        if (__builtin_expect(!(all[0] | all[1]), 1))
            continue;
        for (size_t half = 0; half < 2; half++)
            for (uint64_t hits = all[half] & 0x0101010101010101u; hits; hits &= hits - 1) {
                const size_t k = i + 8 * half + (size_t)__builtin_ctzll(hits) / 8;
                if (memcmp(s.p + k, needle.p, needle.n) == 0)
                    return (ptrdiff_t)k;
            }
    }
    for (; i < places; i++)
        if (s.p[i + second] == a && memcmp(s.p + i, needle.p, needle.n) == 0)
            return (ptrdiff_t)i;
    return -1;
}

bool str_split(struct str *rest, char sep, struct str *ret_part)
{
    if (!rest->p)
        return false;
    ptrdiff_t at = str_find_byte(*rest, sep);
    if (at < 0) {
        *ret_part = *rest;
        *rest = (struct str){NULL, 0};
        return true;
    }
    *ret_part = str_make(rest->p, (size_t)at);
    rest->p += at + 1;
    rest->n -= (size_t)at + 1;
    return true;
}

int str_to_u64(struct str s, uint64_t *ret_value)
{
    uint64_t v = 0;
    if (s.n == 0)
        return -E_SYNTAX;
    for (size_t i = 0; i < s.n; i++) {
        unsigned d = (unsigned)(unsigned char)s.p[i] - '0';
        if (d > 9)
            return -E_SYNTAX;
        if (__builtin_mul_overflow(v, 10, &v) || __builtin_add_overflow(v, d, &v))
            return -E_LIMIT;
    }
    *ret_value = v;
    return 0;
}

int str_to_i64(struct str s, int64_t *ret_value)
{
    bool minus = s.n && s.p[0] == '-';
    uint64_t v = 0;
    int rc = str_to_u64(minus ? str_make(s.p + 1, s.n - 1) : s, &v);
    if (rc < 0)
        return rc;
    if (v > (uint64_t)INT64_MAX + (minus ? 1 : 0))
        return -E_LIMIT;
    *ret_value = minus ? (int64_t)(0 - v) : (int64_t)v;
    return 0;
}

bool str_copy(char *dst, size_t size, struct str s)
{
    if (size == 0)
        return false;
    size_t n = s.n < size ? s.n : size - 1;
    if (n)
        memcpy(dst, s.p, n);
    dst[n] = 0;
    return n == s.n;
}

void hex_encode(char *dst, const void *src, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    const unsigned char *b = src;
    for (size_t i = 0; i < n; i++) {
        *dst++ = digits[b[i] >> 4];
        *dst++ = digits[b[i] & 15];
    }
    *dst = 0;
}

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = lower(c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

int hex_decode(void *dst, size_t n, struct str hex)
{
    unsigned char *b = dst;
    if (hex.n != 2 * n)
        return -E_SYNTAX;
    for (size_t i = 0; i < n; i++) {
        int hi = hex_digit(hex.p[2 * i]), lo = hex_digit(hex.p[2 * i + 1]);
        if (hi < 0 || lo < 0)
            return -E_SYNTAX;
        b[i] = (unsigned char)(hi << 4 | lo);
    }
    return 0;
}

size_t base64_encoded_size(size_t n)
{
    return (n + 2) / 3 * 4 + 1;
}

static size_t encode64(char *dst, const void *src, size_t n, const char *set, bool pad)
{
    const unsigned char *b = src;
    char *o = dst;
    for (size_t i = 0; i < n; i += 3) {
        size_t left = n - i;
        unsigned v = (unsigned)b[i] << 16;
        if (left > 1)
            v |= (unsigned)b[i + 1] << 8;
        if (left > 2)
            v |= b[i + 2];
        *o++ = set[v >> 18];
        *o++ = set[v >> 12 & 63];
        if (left > 1)
            *o++ = set[v >> 6 & 63];
        else if (pad)
            *o++ = '=';
        if (left > 2)
            *o++ = set[v & 63];
        else if (pad)
            *o++ = '=';
    }
    *o = 0;
    return (size_t)(o - dst);
}

size_t base64_encode(char *dst, const void *src, size_t n)
{
    return encode64(dst, src, n, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/",
                    true);
}

size_t base64url_encode(char *dst, const void *src, size_t n)
{
    return encode64(dst, src, n, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_",
                    false);
}
