/* See http2_mem.h. */
#include "lib/net/http/http2_mem.h"

#include "lib/base/mem.h"

static void *alloc_fn(size_t n, void *user)
{
    (void)user;
    return mem_alloc(n);
}

static void free_fn(void *p, void *user)
{
    (void)user;
    mem_free(p);
}

static void *calloc_fn(size_t count, size_t n, void *user)
{
    (void)user;
    return mem_calloc(count, n);
}

static void *realloc_fn(void *p, size_t n, void *user)
{
    (void)user;
    return mem_realloc(p, n);
}

nghttp2_mem http2_mem(void)
{
    return (nghttp2_mem){NULL, alloc_fn, free_fn, calloc_fn, realloc_fn};
}
