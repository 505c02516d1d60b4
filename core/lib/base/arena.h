/*
 * An arena: memory that is freed all at once, for a request or a reconcile. Grows by chunks up to
 * a cap; past the cap, or when memory runs out, allocation returns NULL and the arena remembers it.
 *
 * In a sanitized build, each block is followed by a red zone of its own size, which does not count
 * against the cap.
 */
#ifndef BASE_ARENA_H
#define BASE_ARENA_H

#include <stdbool.h>

#include "lib/base/mem.h"
#include "lib/base/sanitizer.h"
#include "lib/base/str.h"

enum { ARENA_STRIDE = SANITIZED ? 2 : 1 }; /* bytes of a chunk for each byte that is counted */

struct arena_chunk;

struct arena {
    struct arena_chunk *chunks; /* newest first */
    char *at, *end;             /* free part of the newest chunk */
    size_t used_bytes;          /* all chunks together */
    size_t cap_bytes;
    bool failed; /* an allocation was refused since init or clear */
};

void arena_init(struct arena *a, size_t cap_bytes); /* allocates nothing yet */
void arena_clear(struct arena *a);                  /* may keep one small chunk */
void arena_done(struct arena *a);

void *arena_alloc(struct arena *a, size_t size_bytes) ALLOCATES(2);  /* 8-byte aligned, not zeroed */
void *arena_zalloc(struct arena *a, size_t size_bytes) ALLOCATES(2); /* zeroed */
/* Terminated copies. */
char *arena_strndup(struct arena *a, const char *s, size_t n) MUST_CHECK;
char *arena_strdup(struct arena *a, const char *s) MUST_CHECK;
/* The parts one after another; {NULL, 0}: out of memory. */
struct str arena_join(struct arena *a, const struct str *parts, size_t count);
char *arena_printf(struct arena *a, const char *fmt, ...) PRINTF_LIKE(2, 3) MUST_CHECK;
/* A copy as a str; {NULL, 0} when out of memory (also sets failed). Terminated behind its end. */
struct str arena_str(struct arena *a, struct str s) MUST_CHECK;

/* Makes arena_room at least size_bytes, or sets failed. */
void arena_reserve(struct arena *a, size_t size_bytes);

/* What can be allocated without a new chunk: a multiple of 8. */
static inline size_t arena_room(const struct arena *a)
{
    return (size_t)(a->end - a->at) / ARENA_STRIDE;
}

/* arena_alloc for 1 to arena_room bytes. The block begins at a->at. */
static inline void *arena_take(struct arena *a, size_t size_bytes)
{
    char *p = a->at;
    a->at += ARENA_STRIDE * ((size_bytes + 7) & ~(size_t)7);
    sanitizer_unpoison(p, size_bytes);
    return p;
}

#define CLEANUP_ARENA __attribute__((cleanup(arena_done)))

#endif
