/* See allocator.h. */
#include "drivers/tls/openssl/allocator.h"

#include <openssl/crypto.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"

static void *allocate(size_t n, const char *file, int line)
{
    (void)file, (void)line;
    return n ? mem_alloc(n) : NULL;
}

static void release(void *p, const char *file, int line)
{
    (void)file, (void)line;
    mem_free(p);
}

static void *resize(void *p, size_t n, const char *file, int line)
{
    if (n)
        return mem_realloc(p, n);
    release(p, file, line);
    return NULL;
}

void openssl_set_allocator(void)
{
    const int set = CRYPTO_set_mem_functions(allocate, resize, release);
    ASSERT(set);
}
