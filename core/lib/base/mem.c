/*
 * malloc behind counters and a fault that tests can plant. See mem.h.
 *
 * Small blocks come from slab.h: most of the memory of a store is objects of some hundred bytes, and much
 * of the time of a small request was musl's malloc. For larger ones, musl gives a freed block of a few KB back to the kernel at once, and a request allocates some of
 * them: mapping and clearing pages again cost more than the rest of a small request. So each
 * thread keeps a few of these blocks. Sizes are rounded up to what the allocator would take from its
 * pages anyway, so that blocks fit again. The sanitizers must see every free: nothing is kept then.
 */
#include "lib/base/mem.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/free_list.h"
#include "lib/base/mem_cache.h"
#include "lib/base/sanitizer.h"
#include "lib/base/slab.h"

enum { CLASSES = 31, KEPT_BYTES = 2048 * 1024 /* a thread, all classes */ };
/* A process that holds a large cluster has hundreds of requests under way, and keeps more. So does one that
 * calls mem_cache_trim. */
enum { LARGE_LIVE = 150 * 1000, LARGE_KEPT_BYTES = 32 * 1024 * 1024, KEPT_A_CLASS = 64 };
/* Its blocks of some KB also come in finer steps. Four sizes to each power of two waste a tenth of each pod,
 * while slabs of many sizes would waste more in a small process. */
enum { SMALL_BYTES = 1024, LARGE_STEP = 64 };

struct kept {
    void *blocks[CLASSES]; /* each holds the next */
    unsigned count[CLASSES];
    unsigned unused[CLASSES]; /* the lowest count since the last trim */
    size_t bytes;
    bool trims;
};

static _Thread_local uint64_t live;
static _Atomic uint64_t fail_in;

static int must_fail(void)
{
    if (__builtin_expect(fail_in == 0, 1))
        return 0;
    return --fail_in == 0;
}

#if SANITIZED
static void *small(size_t size)
{
    (void)size;
    return NULL;
}

static void *large(size_t size, bool zeroed)
{
    return zeroed ? calloc(1, size ? size : 1) : malloc(size ? size : 1);
}

static void *large_resize(void *p, size_t size)
{
    return realloc(p, size ? size : 1);
}

static void large_free(void *p)
{
    free(p);
}

void mem_cache_release(void)
{
}

void mem_cache_trim(void)
{
}
#else
/* musl's sizes in units of 16 bytes, of which it needs 4 itself, and two that it maps directly. */
static const uint16_t units[CLASSES] = {63,   72,   84,   102,  127,  146,  170,  204,  255,  292,  340,
                                        409,  511,  584,  682,  818,  1023, 1169, 1364, 1637, 2047, 2340,
                                        2730, 3276, 4095, 4680, 5460, 6552, 8191, 9216, 16640};

static _Thread_local struct kept kept;

/* Before each block from malloc, whose own record of the size takes several cache misses to read. */
struct head {
    size_t size;  /* that the block holds */
    uint32_t class; /* CLASSES: none */
    volatile uint32_t checksum; /* 0 once the block is freed */
};

static size_t bytes_of(unsigned class)
{
    return (size_t)units[class] * 16 - 4 - sizeof(struct head);
}

/* The smallest class whose blocks hold size; CLASSES: none. */
static unsigned class_of(size_t size)
{
    _Static_assert(CLASSES == 31, "five steps reach every class");
    unsigned class = 0;
    for (unsigned step = 16; step; step /= 2)
        class += bytes_of(class + step - 1) < size ? step : 0;
    return size > bytes_of(0) ? class : CLASSES;
}

/* Not from musl, which cannot release the free pages between blocks that are in use. */
static void *small(size_t size)
{
    if (size <= SMALL_BYTES)
        return slab_take(size);
    if (size > SLAB_MOST)
        return NULL;
    const size_t step = (int64_t)live > LARGE_LIVE ? LARGE_STEP : ((size_t)1 << 61) >> __builtin_clzl(size - 1);
    return slab_take((size + step - 1) & -step);
}

static struct head *head_of(void *p)
{
    return (struct head *)p - 1;
}

static uint32_t checksum_of(const struct head *h)
{
    return (uint32_t)(free_list_checksum(h, h->size ^ (size_t)h->class << 48) >> 32) | 1;
}

static void *mark_in_use(struct head *h)
{
    h->checksum = checksum_of(h);
    return h + 1;
}

static void mark_freed(struct head *h)
{
    ASSERT(h->checksum == checksum_of(h));
    h->checksum = 0;
}

/* Of a class that has a block. */
static struct head *take(unsigned class)
{
    kept.bytes -= bytes_of(class);
    if (--kept.count[class] < kept.unused[class])
        kept.unused[class] = kept.count[class];
    void *p = kept.blocks[class];
    kept.blocks[class] = free_list_unlink(p);
    ASSERT(head_of(p)->class == class && head_of(p)->size == bytes_of(class));
    return head_of(p);
}

/* Resizes `old`, which may be NULL. */
static void *from_malloc(struct head *old, size_t size, unsigned class, bool zeroed)
{
    size_t all;
    size = class < CLASSES ? bytes_of(class) : size;
    if (__builtin_add_overflow(size, sizeof *old, &all))
        return NULL;
    struct head *h = zeroed ? calloc(1, all) : realloc(old, all);
    if (!h)
        return NULL;
    h->size = size;
    h->class = class;
    return mark_in_use(h);
}

static void *large(size_t size, bool zeroed)
{
    const unsigned class = class_of(size);
    if (class == CLASSES || !kept.count[class])
        return from_malloc(NULL, size, class, zeroed);
    void *p = mark_in_use(take(class));
    return zeroed ? memset(p, 0, size) : p;
}

/* Frees blocks of the classes that hold the most. Otherwise what a burst left behind would keep the cache full
 * for good, and the sizes that are in use now would be mapped and unmapped each time. */
static bool make_room(unsigned class, size_t max_bytes)
{
    const size_t size = bytes_of(class);
    while (kept.bytes + size > max_bytes) {
        unsigned fullest = 0;
        for (unsigned c = 1; c < CLASSES; c++)
            if (kept.count[c] * bytes_of(c) > kept.count[fullest] * bytes_of(fullest))
                fullest = c;
        if (kept.count[fullest] * bytes_of(fullest) <= (kept.count[class] + 1) * size)
            return false;
        free(take(fullest));
    }
    return true;
}

static bool keep(void *p)
{
    const size_t size = head_of(p)->size;
    const unsigned class = head_of(p)->class;
    if (class == CLASSES)
        return false;
    if (kept.trims || (int64_t)live > LARGE_LIVE
            ? kept.count[class] * size > LARGE_KEPT_BYTES / 4 || !make_room(class, LARGE_KEPT_BYTES)
            : kept.count[class] >= KEPT_A_CLASS || !make_room(class, KEPT_BYTES))
        return false;
    free_list_link(p, kept.blocks[class]);
    kept.blocks[class] = p;
    kept.count[class]++;
    kept.bytes += size;
    return true;
}

static void large_free(void *p)
{
    mark_freed(head_of(p));
    if (!keep(p))
        free(head_of(p));
}

static void *large_resize(void *p, size_t size)
{
    const unsigned class = class_of(size);
    struct head *h = head_of(p);
    mark_freed(h);
    if (class < CLASSES && class == h->class)
        return mark_in_use(h);
    if (class >= CLASSES || !kept.count[class]) {
        void *q = from_malloc(h, size, class, false);
        if (!q)
            mark_in_use(h);
        return q;
    }
    void *q = memcpy(mark_in_use(take(class)), p, h->size < size ? h->size : size);
    if (!keep(p))
        free(h);
    return q;
}

/* musl keeps a block's pages until its whole group is free. */
static void free_with_pages(struct head *h)
{
    slab_release_pages(h + 1, h->size);
    free(h);
}

void mem_cache_release(void)
{
    for (unsigned class = 0; class < CLASSES; class++)
        while (kept.count[class])
            free_with_pages(take(class));
    slab_trim();
}

void mem_cache_trim(void)
{
    kept.trims = true;
    for (unsigned class = 0; class < CLASSES; class++) {
        for (unsigned n = kept.unused[class]; n && kept.bytes > KEPT_BYTES; n--)
            free_with_pages(take(class));
        kept.unused[class] = kept.count[class];
    }
}
#endif

void *mem_alloc(size_t size_bytes)
{
    if (must_fail())
        return NULL;
    void *p = small(size_bytes);
    if (!p)
        p = large(size_bytes, false);
    if (p)
        live++;
    return p;
}

void *mem_calloc(size_t count, size_t size)
{
    size_t bytes;
    if (must_fail() || __builtin_mul_overflow(count, size, &bytes))
        return NULL;
    void *p = small(bytes);
    p = p ? memset(p, 0, bytes) : large(bytes, true);
    if (p)
        live++;
    return p;
}

void *mem_zalloc(size_t size_bytes)
{
    return mem_calloc(1, size_bytes);
}

static void release(void *p)
{
    if (slab_has(p))
        slab_give(p);
    else
        large_free(p);
}

void *mem_realloc(void *p, size_t size_bytes)
{
    if (!p)
        return mem_alloc(size_bytes);
    if (must_fail())
        return NULL;
    if (!slab_has(p))
        return large_resize(p, size_bytes);
    const size_t old = slab_size(p);
    if (size_bytes <= old && size_bytes > old / 2)
        return p;
    void *q = small(size_bytes);
    if (!q && !(q = large(size_bytes, false)))
        return NULL;
    memcpy(q, p, old < size_bytes ? old : size_bytes);
    slab_give(p);
    return q;
}

void *mem_dup(const void *p, size_t size_bytes)
{
    void *q = mem_alloc(size_bytes);
    if (q && size_bytes)
        memcpy(q, p, size_bytes);
    return q;
}

char *mem_strndup(const char *s, size_t n)
{
    char *q = mem_alloc(n + 1);
    if (q) {
        if (n)
            memcpy(q, s, n);
        q[n] = 0;
    }
    return q;
}

char *mem_strdup(const char *s)
{
    return mem_strndup(s, strlen(s));
}

void mem_free(void *p)
{
    if (p) {
        live--;
        release(p);
    }
}

void mem_wipe(void *p, size_t size_bytes)
{
    if (size_bytes)
        explicit_bzero(p, size_bytes);
}

void mem_free_secret(void *p, size_t size_bytes)
{
    if (p)
        mem_wipe(p, size_bytes);
    mem_free(p);
}

void mem_fail_nth(uint64_t n)
{
    fail_in = n;
}

uint64_t mem_live_count(void)
{
    return live;
}

void mem_free_ptr(void *pp)
{
    mem_free(*(void **)pp);
}
