/* Records each block of lib/base/mem.h, through the linker's --wrap. See ledger.h. */
#include "tests/sim/churn/ledger.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "tests/sim/world/guest.h"

enum { SCANNED_WORDS = 96 };

typeof(mem_alloc) __real_mem_alloc, __wrap_mem_alloc;
typeof(mem_zalloc) __real_mem_zalloc, __wrap_mem_zalloc;
typeof(mem_calloc) __real_mem_calloc, __wrap_mem_calloc;
typeof(mem_realloc) __real_mem_realloc, __wrap_mem_realloc;
typeof(mem_dup) __real_mem_dup, __wrap_mem_dup;
typeof(mem_strdup) __real_mem_strdup, __wrap_mem_strdup;
typeof(mem_strndup) __real_mem_strndup, __wrap_mem_strndup;
typeof(mem_free) __real_mem_free, __wrap_mem_free;
typeof(mem_free_secret) __real_mem_free_secret, __wrap_mem_free_secret;
typeof(mem_free_ptr) __wrap_mem_free_ptr;

static struct ledger ledger;

__attribute__((constructor)) static void publish(void)
{
    world_call(WORLD_PUBLISH, &ledger);
}

static struct ledger_block **bucket_of(const void *p)
{
    return &ledger.buckets[((uintptr_t)p * 0x9e3779b97f4a7c15u >> 32) % LEDGER_BUCKETS];
}

/* The program has no frame pointers, so each word that points into its code counts as a frame. */
static void *record(void *p, size_t size, void *frame)
{
    extern const char __ehdr_start[], _init[], etext[];
    const char *const *words = (const char *const *)frame + 1;
    if (!p)
        return NULL;
    struct ledger_block *b = malloc(sizeof *b);
    ASSERT(b);
    *b = (struct ledger_block){*bucket_of(p), p, size, ledger.serial++, {0}};
    *bucket_of(p) = b;
    for (int i = 0, found = 0; i < SCANNED_WORDS && found < LEDGER_FRAMES; i++)
        if (words[i] > _init && words[i] < etext)
            b->frames[found++] = (uint32_t)(words[i] - 1 - __ehdr_start);
    return p;
}

/* The wrapper stays a frame of its own: a tail call would hand its words to `record`. */
#define RECORD(p, size)                                                         \
    ({                                                                          \
        void *volatile block = record((p), (size), __builtin_frame_address(0)); \
        block;                                                                  \
    })

static void forget(const void *p)
{
    if (!p)
        return;
    struct ledger_block **at = bucket_of(p);
    while (*at && (*at)->p != p)
        at = &(*at)->next;
    struct ledger_block *b = *at;
    ASSERT(b); /* otherwise it was freed twice, or mem.h has a function without a wrapper */
    *at = b->next;
    free(b);
}

void *__wrap_mem_alloc(size_t size)
{
    return RECORD(__real_mem_alloc(size), size);
}

void *__wrap_mem_zalloc(size_t size)
{
    return RECORD(__real_mem_zalloc(size), size);
}

void *__wrap_mem_calloc(size_t count, size_t size)
{
    return RECORD(__real_mem_calloc(count, size), count * size);
}

void *__wrap_mem_realloc(void *p, size_t size)
{
    void *resized = __real_mem_realloc(p, size);
    if (resized)
        forget(p);
    return RECORD(resized, size);
}

void *__wrap_mem_dup(const void *p, size_t size)
{
    return RECORD(__real_mem_dup(p, size), size);
}

char *__wrap_mem_strdup(const char *s)
{
    return RECORD(__real_mem_strdup(s), strlen(s) + 1);
}

char *__wrap_mem_strndup(const char *s, size_t n)
{
    return RECORD(__real_mem_strndup(s, n), n + 1);
}

void __wrap_mem_free(void *p)
{
    forget(p);
    __real_mem_free(p);
}

void __wrap_mem_free_secret(void *p, size_t size)
{
    forget(p);
    __real_mem_free_secret(p, size);
}

void __wrap_mem_free_ptr(void *pp)
{
    __wrap_mem_free(*(void **)pp);
}
