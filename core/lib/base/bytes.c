/*
 * memcpy, memmove, memcmp, memchr, strlen and strcmp of the shipped program. musl's are short: a string instruction with
 * a slow start, and byte after byte. Keys are compared and small pieces are copied all day here, and that was a
 * seventh of the time of a put. Where another libc is used, its own are. On arm64, only memmove and memcmp are replaced.
 *
 * Every size above 16 is whole blocks from one end, and one block at the other end that may overlap
 * them; that one is read before anything is written, so that the areas may overlap.
 */
#undef _FORTIFY_SOURCE /* the checked functions call these */
#include <features.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifndef __GLIBC__

enum { BLOCK = 32, LONG = 2048 }; /* from LONG on the string instruction is as good */

typedef uint64_t u64 __attribute__((aligned(1), may_alias));
typedef uint32_t u32 __attribute__((aligned(1), may_alias));
typedef uint16_t u16 __attribute__((aligned(1), may_alias));
typedef uint64_t pair __attribute__((vector_size(16), aligned(1), may_alias));

/* The compiler must not see memcpy in here and call it. */
#define ITSELF __attribute__((optimize("no-tree-loop-distribute-patterns")))

struct two {
    pair low, high;
};

static inline struct two load(const char *p)
{
    return (struct two){*(const pair *)p, *(const pair *)(p + 16)};
}

static inline void store(char *p, struct two v)
{
    *(pair *)p = v.low;
    *(pair *)(p + 16) = v.high;
}

static inline void move_small(char *to, const char *from, size_t n)
{
    if (n >= 16) {
        pair first = *(const pair *)from, last = *(const pair *)(from + n - 16);
        *(pair *)to = first;
        *(pair *)(to + n - 16) = last;
    } else if (n >= 8) {
        uint64_t first = *(const u64 *)from, last = *(const u64 *)(from + n - 8);
        *(u64 *)to = first;
        *(u64 *)(to + n - 8) = last;
    } else if (n >= 4) {
        uint32_t first = *(const u32 *)from, last = *(const u32 *)(from + n - 4);
        *(u32 *)to = first;
        *(u32 *)(to + n - 4) = last;
    } else if (n >= 2) {
        uint16_t first = *(const u16 *)from, last = *(const u16 *)(from + n - 2);
        *(u16 *)to = first;
        *(u16 *)(to + n - 2) = last;
    } else if (n) {
        *to = *from;
    }
}

ITSELF static void move_up(char *to, const char *from, size_t n)
{
    struct two last = load(from + n - BLOCK);
    for (size_t i = 0; i < n - BLOCK; i += BLOCK)
        store(to + i, load(from + i));
    store(to + n - BLOCK, last);
}

ITSELF static void move_down(char *to, const char *from, size_t n)
{
    struct two first = load(from);
    for (size_t i = n; i > BLOCK; i -= BLOCK)
        store(to + i - BLOCK, load(from + i - BLOCK));
    store(to, first);
}

#ifdef __x86_64__
void *memcpy(void *restrict to, const void *restrict from, size_t n)
{
    void *d = to;
    if (n <= BLOCK)
        move_small(to, from, n);
    else if (n < LONG)
        move_up(to, from, n);
    else
        __asm__ volatile("rep movsb" : "+D"(d), "+S"(from), "+c"(n) : : "memory");
    return to;
}
#endif

void *memmove(void *to, const void *from, size_t n)
{
    size_t ahead = (size_t)((char *)to - (const char *)from);
    if (n <= BLOCK)
        move_small(to, from, n);
    else if (ahead >= n) /* to is below from, or behind its end */
        move_up(to, from, n);
    else
        move_down(to, from, n);
    return to;
}

static inline int order(uint64_t left, uint64_t right)
{
    return left == right ? 0 : __builtin_bswap64(left) < __builtin_bswap64(right) ? -1 : 1;
}

int memcmp(const void *a, const void *b, size_t n)
{
    const unsigned char *x = a, *y = b;
    if (n >= 8) {
        for (size_t i = 0; i < n - 8; i += 8)
            if (*(const u64 *)(x + i) != *(const u64 *)(y + i))
                return order(*(const u64 *)(x + i), *(const u64 *)(y + i));
        return order(*(const u64 *)(x + n - 8), *(const u64 *)(y + n - 8));
    }
    if (n >= 4)
        return order(*(const u32 *)x | (uint64_t) * (const u32 *)(x + n - 4) << 32,
                     *(const u32 *)y | (uint64_t) * (const u32 *)(y + n - 4) << 32);
    for (; n; n--, x++, y++)
        if (*x != *y)
            return *x - *y;
    return 0;
}

#ifdef __x86_64__
typedef char lane __attribute__((vector_size(16), may_alias));

/* Offset of the first c; n or more when the first n bytes (at least one) have none. Reads whole aligned
 * lanes, which never reach into another page. */
static inline size_t offset_of(const char *p, char c, size_t n)
{
    size_t before = (uintptr_t)p % sizeof(lane), at = 0;
    const lane *next = (const lane *)(p - before);
    unsigned hits = (unsigned)__builtin_ia32_pmovmskb128((lane)(*next == c)) >> before;
    while (!hits && (at = (size_t)((const char *)++next - p)) < n)
        hits = (unsigned)__builtin_ia32_pmovmskb128((lane)(*next == c));
    return hits ? at + (size_t)__builtin_ctz(hits) : n;
}

enum { PAGE = 4096 };

/* Most texts are short. Looking at two lanes at once, where they are in one page, saves a branch that depends
 * on the alignment and is often mispredicted. */
static inline size_t find(const char *p, char c, size_t n)
{
    if ((uintptr_t)p % PAGE <= PAGE - BLOCK) {
        const struct two v = load(p);
        const unsigned hits = (unsigned)__builtin_ia32_pmovmskb128((lane)((lane)v.low == c)) |
                              (unsigned)__builtin_ia32_pmovmskb128((lane)((lane)v.high == c)) << 16;
        if (hits)
            return (size_t)__builtin_ctz(hits);
        return n <= BLOCK ? n : BLOCK + offset_of(p + BLOCK, c, n - BLOCK);
    }
    return offset_of(p, c, n);
}

void *memchr(const void *p, int c, size_t n)
{
    size_t at = n ? find(p, (char)c, n) : 0;
    return at < n ? (char *)p + at : NULL;
}

size_t strlen(const char *s)
{
    return find(s, 0, SIZE_MAX);
}

static inline bool has_lane_in_page(const char *p)
{
    return (uintptr_t)p % PAGE <= PAGE - sizeof(lane);
}

int strcmp(const char *a, const char *b)
{
    for (; has_lane_in_page(a) && has_lane_in_page(b); a += sizeof(lane), b += sizeof(lane)) {
        const lane x = (lane) * (const pair *)a, y = (lane) * (const pair *)b;
        const unsigned ends = (unsigned)__builtin_ia32_pmovmskb128((lane)((x != y) | (x == 0)));
        if (ends)
            return (unsigned char)a[__builtin_ctz(ends)] - (unsigned char)b[__builtin_ctz(ends)];
    }
    while (*a && *a == *b)
        a++, b++;
    return (unsigned char)*a - (unsigned char)*b;
}
#endif

#endif
