/* See zstd_frame.h. */
#include "lib/codec/archive/zstd_frame.h"

#define ZSTD_STATIC_LINKING_ONLY /* ZSTD_customMem */
#include <zstd.h>
#include <zstd_errors.h>

#include "lib/base/mem.h"

enum { LEVEL = 3 }; /* image/libraries/deps.mk leaves out the levels above 4 */

static void *allocate(void *ctx, size_t size)
{
    (void)ctx;
    return mem_alloc(size);
}

static void release(void *ctx, void *p)
{
    (void)ctx;
    mem_free(p);
}

static const ZSTD_customMem allocator = {allocate, release, NULL};

int zstd_frame_compress(struct str plain, struct buf *out)
{
    const size_t room = ZSTD_FRAME_MAX_BYTES(plain.n);
    char *p = buf_reserve(out, room);
    ZSTD_CCtx *context = p ? ZSTD_createCCtx_advanced(allocator) : NULL;
    if (!context)
        return -E_NOMEM;
    const size_t n = ZSTD_compressCCtx(context, p, room, plain.p, plain.n, LEVEL);
    ZSTD_freeCCtx(context);
    if (ZSTD_isError(n))
        return ZSTD_getErrorCode(n) == ZSTD_error_memory_allocation ? -E_NOMEM : -E_INTERNAL;
    buf_commit(out, n);
    return 0;
}

int zstd_frame_decompress(struct str frame, size_t max_bytes, struct buf *out)
{
    /* Its values for "unknown" and "error" are the two largest. */
    const unsigned long long size = ZSTD_getFrameContentSize(frame.p, frame.n);
    if (size > max_bytes || ZSTD_findFrameCompressedSize(frame.p, frame.n) != frame.n)
        return -E_CORRUPT;
    char *p = buf_reserve(out, (size_t)size);
    ZSTD_DCtx *context = p ? ZSTD_createDCtx_advanced(allocator) : NULL;
    if (!context)
        return -E_NOMEM;
    const size_t n = ZSTD_decompressDCtx(context, p, (size_t)size, frame.p, frame.n);
    ZSTD_freeDCtx(context);
    if (n != size)
        return -E_CORRUPT;
    buf_commit(out, n);
    return 0;
}
