/*
 * See slab.h. One range of addresses is reserved at the first use and cut into slabs of SLAB_BYTES; its
 * front holds a head for each. Memory is only used where it is touched. A slab with no block in use goes
 * to `spare`, where any size may take it. Beyond SPARE_KEPT of them, or if it stays unused between two trims,
 * its pages go back to the kernel, and it goes to `cold`.
 *
 * A few blocks that outlive a burst would keep all its slabs. So a trim also releases the free pages of
 * slabs that are in use. The blocks on such a page leave `given`, and return once that is empty.
 *
 * Invariants
 *  1. A slab is in `partial` of its class if and only if it has room, and is neither spare nor cold.
 *  2. Only the owner's thread writes heads; others push what they give back onto `foreign`.
 */
#include "lib/base/slab.h"

#include <stdatomic.h>
#include <stdint.h>
#include <sys/auxv.h>
#include <sys/mman.h>

#include "lib/base/assert.h"
#include "lib/base/free_list.h"
#include "lib/base/sanitizer.h"

#define RANGE_BYTES ((size_t)16 << 30)

enum {
    STEP = 16,
    CLASSES = SLAB_MOST / STEP,
    SLAB_BYTES = 64 * 1024,
    OPEN_BYTES = 1024 * 1024, /* made usable at once */
    SPARE_KEPT = 64,
    PAGE_BYTES = 4096,
    PAGES = SLAB_BYTES / PAGE_BYTES,
    THINNED_MAX = 512, /* slabs in one trim */
};

struct slab {
    void *given;     /* blocks given back, each holding the next */
    uint32_t fresh;  /* bytes that have been in use; behind them nothing was touched */
    uint32_t in_use; /* blocks */
    uint32_t next, previous; /* of partial, spare or cold; 0: none */
    uint32_t inverse; /* 2^32 / size, rounded up */
    uint16_t size;   /* of a block */
    uint16_t released; /* a bit for each page */
    int32_t slack;     /* slack_of, when it was last thinned */
};

static struct {
    char *range; /* NULL: not reserved yet */
    struct slab *heads;
    uint32_t first, open, end; /* slabs: that can be used, that were used, that can be touched */
    uint32_t partial[CLASSES];
    uint32_t spare, spare_count, cold;
    uint32_t spare_unused; /* the lowest count since the last trim */
    bool refused;
} pool;

static _Atomic(void *) foreign;
static atomic_flag taken = ATOMIC_FLAG_INIT;
static _Thread_local bool owner;

static char *bytes_of(uint32_t at)
{
    return pool.range + (size_t)at * SLAB_BYTES;
}

static uint32_t slab_of(const void *p)
{
    return (uint32_t)((size_t)((const char *)p - pool.range) / SLAB_BYTES);
}

static void push(uint32_t *list, uint32_t at)
{
    struct slab *s = &pool.heads[at];
    s->next = *list;
    s->previous = 0;
    if (*list)
        pool.heads[*list].previous = at;
    *list = at;
}

static void drop(uint32_t *list, uint32_t at)
{
    struct slab *s = &pool.heads[at];
    if (s->next)
        pool.heads[s->next].previous = s->previous;
    if (s->previous)
        pool.heads[s->previous].next = s->next;
    else
        *list = s->next;
}

/* Slabs and heads lie in whole slabs, so that a slab's place follows from its address. */
static bool reserve(void)
{
    size_t slabs = RANGE_BYTES / SLAB_BYTES, heads = slabs * sizeof(struct slab);
    char *p = mmap(NULL, RANGE_BYTES + SLAB_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (p == MAP_FAILED)
        return false;
    p = (char *)(((uintptr_t)p + SLAB_BYTES - 1) & ~(uintptr_t)(SLAB_BYTES - 1));
    if (mprotect(p, heads, PROT_READ | PROT_WRITE) != 0) {
        munmap(p, RANGE_BYTES);
        return false;
    }
    (void)madvise(p, RANGE_BYTES, MADV_NOHUGEPAGE); /* a role touches little of it */
    pool.range = p;
    pool.heads = (struct slab *)(void *)p;
    pool.first = pool.open = pool.end = (uint32_t)((heads + SLAB_BYTES - 1) / SLAB_BYTES);
    return true;
}

/* A slab for blocks of this size; 0: none. */
static uint32_t slab_new(uint32_t size)
{
    uint32_t at = pool.spare;
    if (at) {
        drop(&pool.spare, at);
        if (--pool.spare_count < pool.spare_unused)
            pool.spare_unused = pool.spare_count;
    } else if ((at = pool.cold)) {
        drop(&pool.cold, at);
    } else {
        if (pool.open == RANGE_BYTES / SLAB_BYTES)
            return 0;
        if (pool.open == pool.end) {
            if (mprotect(bytes_of(pool.end), OPEN_BYTES, PROT_READ | PROT_WRITE) != 0)
                return 0;
            pool.end += OPEN_BYTES / SLAB_BYTES;
        }
        at = pool.open++;
    }
    sanitizer_poison(bytes_of(at), SLAB_BYTES);
    pool.heads[at] = (struct slab){.size = (uint16_t)size, .inverse = UINT32_MAX / size + 1};
    push(&pool.partial[size / STEP - 1], at);
    return at;
}

static bool is_full(const struct slab *s)
{
    return !s->given && !s->released && s->fresh + s->size > SLAB_BYTES;
}

static unsigned pages_of(const struct slab *s, uint32_t offset)
{
    return (2u << (offset + s->size - 1) / PAGE_BYTES) - (1u << offset / PAGE_BYTES);
}

/* The product wraps to less than `inverse` only for multiples of the size. */
static bool is_block_of(const struct slab *s, const void *p)
{
    const uint32_t offset = (uintptr_t)p % SLAB_BYTES;
    return s->in_use > 0 && offset < s->fresh && offset * s->inverse < s->inverse &&
           !(s->released && s->released & pages_of(s, offset));
}

void slab_release_pages(void *p, size_t size)
{
    const uintptr_t page = getauxval(AT_PAGESZ);
    const uintptr_t from = ((uintptr_t)p + page - 1) & -page, to = ((uintptr_t)p + size) & -page;
    if (from < to)
        (void)madvise((void *)from, to - from, MADV_DONTNEED); /* or else they stay */
}

static void link_block(uint32_t at, uint32_t offset)
{
    struct slab *s = &pool.heads[at];
    char *p = bytes_of(at) + offset;
    sanitizer_unpoison(p, s->size);
    free_list_link((void *)p, s->given);
    sanitizer_poison(p, s->size);
    s->given = p;
}

/* Takes released pages into use again, until there is a block to give. */
static __attribute__((noinline)) void reclaim(uint32_t at)
{
    struct slab *s = &pool.heads[at];
    s->slack = 0;
    while (!s->given) {
        const uint32_t start = (uint32_t)__builtin_ctz(s->released) * PAGE_BYTES;
        s->released &= s->released - 1;
        for (uint32_t offset = start - start % s->size; offset < start + PAGE_BYTES; offset += s->size)
            if (!(s->released & pages_of(s, offset)))
                link_block(at, offset);
    }
}

static void make_cold(uint32_t at)
{
    slab_release_pages(bytes_of(at), SLAB_BYTES);
    push(&pool.cold, at);
}

static void give(void *p)
{
    uint32_t at = slab_of(p);
    struct slab *s = &pool.heads[at];
    ASSERT(is_block_of(s, p));
    uint32_t *partial = &pool.partial[s->size / STEP - 1];
    if (is_full(s))
        push(partial, at);
    free_list_link(p, s->given);
    s->given = p;
    sanitizer_poison(p, s->size);
    if (--s->in_use > 0 || (*partial == at && !s->next)) /* the last one with room stays */
        return;
    drop(partial, at);
    if (pool.spare_count == SPARE_KEPT) {
        make_cold(at);
        return;
    }
    pool.spare_count++;
    push(&pool.spare, at);
}

static void take_back_foreign(void)
{
    void *p = atomic_exchange(&foreign, NULL), *next;
    for (; p; p = next) {
        next = free_list_unlink(p);
        give(p);
    }
}

static bool is_ours(void)
{
    if (!owner && !pool.refused && !atomic_flag_test_and_set(&taken)) {
        owner = reserve();
        pool.refused = !owner;
    }
    return owner;
}

void *slab_take(size_t size)
{
    if (size > SLAB_MOST || !(owner || is_ours()))
        return NULL;
    uint32_t rounded = size ? (uint32_t)(size + STEP - 1) & ~(uint32_t)(STEP - 1) : STEP;
    uint32_t *partial = &pool.partial[rounded / STEP - 1], at = *partial;
    if (!at) {
        if (atomic_load_explicit(&foreign, memory_order_relaxed))
            take_back_foreign();
        at = *partial ? *partial : slab_new(rounded);
        if (!at)
            return NULL;
    }
    struct slab *s = &pool.heads[at];
    if (!s->given && s->released)
        reclaim(at);
    void *p = s->given;
    if (p) {
        sanitizer_unpoison(p, rounded);
        s->given = free_list_unlink(p);
        __builtin_prefetch(s->given, 1);
    } else {
        p = bytes_of(at) + s->fresh;
        sanitizer_unpoison(p, rounded);
        *(struct free_block *)p = (struct free_block){0}; /* a link from the slab's earlier use */
        s->fresh += rounded;
    }
    s->in_use++;
    if (is_full(s))
        drop(partial, at);
    return p;
}

/* About the bytes that it has in memory beyond its blocks in use. */
static int32_t slack_of(const struct slab *s)
{
    return (int32_t)s->fresh - __builtin_popcount(s->released) * PAGE_BYTES - (int32_t)(s->in_use * s->size);
}

/* Releases its pages without a block in use. The lowest blocks are then taken first. */
static void thin(uint32_t at)
{
    struct slab *s = &pool.heads[at];
    bool is_free[SLAB_BYTES / STEP] = {0};
    for (char *p; (p = s->given);) {
        sanitizer_unpoison(p, s->size);
        s->given = free_list_unlink((void *)p);
        sanitizer_poison(p, s->size);
        is_free[(size_t)(p - bytes_of(at)) / STEP] = true;
    }
    unsigned unused = (1u << s->fresh / PAGE_BYTES) - 1;
    for (uint32_t offset = 0; offset < s->fresh; offset += s->size)
        if (!is_free[offset / STEP] && !(s->released & pages_of(s, offset)))
            unused &= ~pages_of(s, offset);
    for (unsigned page = 0, run = 0; page <= PAGES; page++) {
        const bool goes = (unused & ~s->released) >> page & 1;
        if (!goes && run)
            slab_release_pages(bytes_of(at) + (page - run) * PAGE_BYTES, run * PAGE_BYTES);
        run = goes ? run + 1 : 0;
    }
    s->released = (uint16_t)unused;
    for (uint32_t offset = s->fresh; offset;)
        if (is_free[(offset -= s->size) / STEP] && !(s->released & pages_of(s, offset)))
            link_block(at, offset);
    s->slack = slack_of(s);
}

void slab_trim(void)
{
    if (!owner)
        return;
    take_back_foreign();
    const uint32_t used = pool.spare_count - pool.spare_unused; /* the first of the list */
    for (uint32_t at = pool.spare, next, i = 0; at; at = next) {
        next = pool.heads[at].next;
        if (i++ < used)
            continue;
        drop(&pool.spare, at);
        make_cold(at);
    }
    pool.spare_count = pool.spare_unused = used;
    for (uint32_t class = 0, left = THINNED_MAX; class < CLASSES; class++)
        for (uint32_t at = pool.partial[class]; at && left; at = pool.heads[at].next)
            if (slack_of(&pool.heads[at]) > pool.heads[at].slack) {
                thin(at);
                left--;
            }
}

bool slab_has(const void *p)
{
    return pool.range && (size_t)((const char *)p - pool.range) < RANGE_BYTES;
}

size_t slab_size(const void *p)
{
    const struct slab *s = &pool.heads[slab_of(p)];
    ASSERT(!block_is_free(p) && (!owner || is_block_of(s, p))); /* a released page has no links */
    return s->size;
}

void slab_give(void *p)
{
    if (owner) {
        give(p);
        return;
    }
    for (void *first = atomic_load(&foreign);; free_list_unlink(p)) {
        free_list_link(p, first);
        if (atomic_compare_exchange_weak(&foreign, &first, p))
            return;
    }
}
