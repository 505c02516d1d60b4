/*
 * One gzip member (RFC 1952), written in pieces that a reader can decode as they arrive. Each piece
 * is either compressed or stored. The compressor takes 256 KiB, and can be freed between pieces.
 */
#ifndef CODEC_ARCHIVE_GZIP_STREAM_H
#define CODEC_ARCHIVE_GZIP_STREAM_H

#include "lib/base/buf.h"

struct gzip_stream { /* all-zero is a new one */
    struct deflate *compressor;
    uint32_t crc, size_bytes;
    bool started;
};

/* Both append to out. After -E_NOMEM the stream can only be released. */
int gzip_stream_write(struct gzip_stream *s, struct str piece, bool compress,
                      struct buf *out) MUST_CHECK;
int gzip_stream_end(struct gzip_stream *s, struct buf *out) MUST_CHECK;
/* Frees all memory. The stream can go on, without references to earlier pieces. */
void gzip_stream_release(struct gzip_stream *s);

#endif
