/*
 * The counters of build/counted/keelson, which counters.py reads from the memory of each process.
 *
 * A step is a basic block, or 32 bytes that are copied or cleared. Every PERIOD steps, the call
 * stack goes into a ring. Threads may lose a few steps to each other, but never a sample.
 */
#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>

enum { PERIOD = 4093, DEPTH = 8, RING = 1 << 18, STEP_BYTES = 32, STACK_BYTES = 8 << 20 };

struct {
    _Atomic int64_t samples, live_bytes, peak_bytes;
    uint32_t stacks[RING][DEPTH]; /* return addresses, as offsets into the program */
} cost_counters;

extern const char program_start[] __asm__("__ehdr_start") __attribute__((visibility("hidden")));
void on_block(void) __asm__("__sanitizer_cov_trace_pc");
void *on_memcpy(void *to, const void *from, size_t n) __asm__("__wrap_memcpy");
void *real_memcpy(void *to, const void *from, size_t n) __asm__("__real_memcpy");
void *on_memset(void *to, int byte, size_t n) __asm__("__wrap_memset");
void *real_memset(void *to, int byte, size_t n) __asm__("__real_memset");
/* core/base/mem.c is compiled to call these. */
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

static void *count_bytes(void *p, size_t replaced)
{
    if (p)
        cost_counters.live_bytes += (int64_t)malloc_usable_size(p) - (int64_t)replaced;
    if (cost_counters.live_bytes > cost_counters.peak_bytes)
        cost_counters.peak_bytes = cost_counters.live_bytes;
    return p;
}

void *counted_malloc(size_t size)
{
    return count_bytes(malloc(size), 0);
}

void *counted_calloc(size_t count, size_t size)
{
    return count_bytes(calloc(count, size), 0);
}

void *counted_realloc(void *p, size_t size)
{
    const size_t replaced = malloc_usable_size(p);
    return count_bytes(realloc(p, size), replaced);
}

void counted_free(void *p)
{
    cost_counters.live_bytes -= (int64_t)malloc_usable_size(p);
    free(p);
}
