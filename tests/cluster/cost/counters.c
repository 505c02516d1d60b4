/*
 * The counters of build/counted/keelson, which counters.py reads from the memory of each process.
 *
 * A step is a basic block, or 32 bytes that are copied or cleared. Every PERIOD steps, the call
 * stack goes into a ring. Threads may lose a few steps to each other, but never a sample.
 */
#include <stdint.h>
#include <stdlib.h>

#include "controlplane/store/store.h"

enum { PERIOD = 4093, DEPTH = 8, RING = 1 << 18, STEP_BYTES = 32, STACK_BYTES = 8 << 20 };

struct {
    _Atomic int64_t samples, live_bytes, peak_bytes;
    uint64_t stored_bytes;        /* at the last call of store_stats */
    uint32_t stacks[RING][DEPTH]; /* return addresses, as offsets into the program */
} cost_counters;

extern const char program_start[] __asm__("__ehdr_start") __attribute__((visibility("hidden")));
void on_block(void) __asm__("__sanitizer_cov_trace_pc");
void *on_memcpy(void *to, const void *from, size_t n) __asm__("__wrap_memcpy");
void *real_memcpy(void *to, const void *from, size_t n) __asm__("__real_memcpy");
void *on_memset(void *to, int byte, size_t n) __asm__("__wrap_memset");
void *real_memset(void *to, int byte, size_t n) __asm__("__real_memset");
void on_stats(const struct store *s, struct store_stats *ret_stats) __asm__("__wrap_store_stats");
void real_stats(const struct store *s, struct store_stats *ret_stats) __asm__("__real_store_stats");
/* core/lib/base/mem.c is compiled to call these. It passes no NULL. */
void *counted_malloc(size_t size);
void *counted_calloc(size_t count, size_t size);
void *counted_realloc(void *p, size_t size);
void counted_free(void *p);

struct frame {
    const struct frame *caller;
    uintptr_t return_address;
};

static int64_t steps_left;
static uintptr_t stack_top;

__attribute__((constructor)) static void find_stack(void)
{
    stack_top = (uintptr_t)__builtin_frame_address(0);
}

/* Libraries keep no frame pointers, so one is followed only up the main thread's stack. */
static const struct frame *caller_of(const struct frame *f)
{
    const uintptr_t at = (uintptr_t)f, next = (uintptr_t)f->caller;
    return stack_top - at < STACK_BYTES && next > at && next < stack_top ? f->caller : NULL;
}

__attribute__((noinline)) static void sample(const struct frame *f)
{
    uint32_t *stack = cost_counters.stacks[cost_counters.samples++ % RING];
    for (int i = 0; i < DEPTH; i++) {
        stack[i] = f ? (uint32_t)(f->return_address - (uintptr_t)program_start) : 0;
        f = f ? caller_of(f) : NULL;
    }
}

static inline void count_steps(size_t steps, const struct frame *f)
{
    for (steps_left -= (int64_t)steps; steps_left < 0; steps_left += PERIOD)
        sample(f);
}

void on_block(void)
{
    count_steps(1, __builtin_frame_address(0));
}

void *on_memcpy(void *to, const void *from, size_t n)
{
    count_steps(n / STEP_BYTES, __builtin_frame_address(0));
    return real_memcpy(to, from, n);
}

void *on_memset(void *to, int byte, size_t n)
{
    count_steps(n / STEP_BYTES, __builtin_frame_address(0));
    return real_memset(to, byte, n);
}

void on_stats(const struct store *s, struct store_stats *ret_stats)
{
    real_stats(s, ret_stats);
    cost_counters.stored_bytes = ret_stats->used_bytes;
}

/* Freed blocks are reused by size class: musl would map and unmap most of them each time. */
enum { CLASSES = 23, MIN_CLASS = 5, CACHED_BYTES = 32 << 20 /* per class and thread */ };

struct block {
    struct block *next;
    size_t size;
};

static _Thread_local struct {
    struct block *first;
    size_t count;
} cached[CLASSES];

static int class_of(size_t size)
{
    return 64 - __builtin_clzl((size + sizeof(struct block) - 1) | 1 << (MIN_CLASS - 1));
}

static void *count_bytes(struct block *b, size_t size, size_t replaced)
{
    if (!b)
        return NULL;
    b->size = size;
    const int64_t live = cost_counters.live_bytes += (int64_t)size - (int64_t)replaced;
    if (live > cost_counters.peak_bytes)
        cost_counters.peak_bytes = live;
    return b + 1;
}

void *counted_malloc(size_t size)
{
    const int class = class_of(size);
    if (class >= CLASSES || !cached[class].first)
        return count_bytes(malloc((size_t)1 << class), size, 0);
    struct block *b = cached[class].first;
    cached[class].first = b->next;
    cached[class].count--;
    return count_bytes(b, size, 0);
}

void *counted_calloc(size_t count, size_t size)
{
    void *p = counted_malloc(count * size);
    return p ? real_memset(p, 0, count * size) : NULL;
}

void *counted_realloc(void *p, size_t size)
{
    struct block *b = (struct block *)p - 1;
    const size_t old = b->size;
    if (class_of(size) == class_of(old))
        return count_bytes(b, size, old);
    cost_counters.live_bytes -= (int64_t)old; /* only one of the two counts toward the peak */
    void *moved = counted_malloc(size);
    cost_counters.live_bytes += (int64_t)old;
    if (moved) {
        real_memcpy(moved, p, old < size ? old : size);
        counted_free(p);
    }
    return moved;
}

void counted_free(void *p)
{
    struct block *b = (struct block *)p - 1;
    const int class = class_of(b->size);
    cost_counters.live_bytes -= (int64_t)b->size;
    if (class >= CLASSES || cached[class].count << class >= CACHED_BYTES) {
        free(b);
        return;
    }
    b->next = cached[class].first;
    cached[class].first = b;
    cached[class].count++;
}
