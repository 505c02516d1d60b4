/* Single zstd frames (RFC 8878) that state their size, in memory. For streams see decompress.h. */
#ifndef CODEC_ARCHIVE_ZSTD_FRAME_H
#define CODEC_ARCHIVE_ZSTD_FRAME_H

#include "lib/base/buf.h"

/* The largest frame that n bytes can become. */
#define ZSTD_FRAME_MAX_BYTES(n) ((n) + (n) / 256 + 64)

/* Both append to out, and keep no memory. -E_NOMEM. */
int zstd_frame_compress(struct str plain, struct buf *out) MUST_CHECK;
/* -E_CORRUPT: not exactly one frame, or it states no size, a wrong one or one above max_bytes. */
int zstd_frame_decompress(struct str frame, size_t max_bytes, struct buf *out) MUST_CHECK;

#endif
