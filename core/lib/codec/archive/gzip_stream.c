/* See gzip_stream.h. Every piece ends on a byte boundary, so blocks of both sources can be mixed.
 */
#include "lib/codec/archive/gzip_stream.h"

#include <zlib.h>

#include "lib/codec/archive/deflate.h"

static void put_le32(struct buf *out, uint32_t value)
{
    for (int shift = 0; shift < 32; shift += 8)
        buf_putc(out, (char)(value >> shift));
}

static void start(struct gzip_stream *s, struct buf *out)
{
    static const uint8_t header[] = {0x1f, 0x8b, Z_DEFLATED, 0, 0, 0, 0, 0, 0, 0xff};
    if (!s->started)
        buf_append(out, header, sizeof header);
    s->started = true;
}

/* RFC 1951, section 3.2.4. */
static void put_stored_block(struct buf *out, struct str data, bool last)
{
    buf_putc(out, last ? 1 : 0);
    put_le32(out, (uint32_t)data.n | ~(uint32_t)data.n << 16);
    buf_append_str(out, data);
}

int gzip_stream_write(struct gzip_stream *s, struct str piece, bool compress, struct buf *out)
{
    start(s, out);
    s->crc = (uint32_t)crc32_z(s->crc, (const Bytef *)piece.p, piece.n);
    s->size_bytes += (uint32_t)piece.n;
    if (compress && (s->compressor || deflate_new_raw(&s->compressor) == 0))
        return out->failed ? -E_NOMEM : deflate_piece(s->compressor, piece, out);
    gzip_stream_release(s); /* its window would lack this piece */
    for (size_t at = 0, n; at < piece.n; at += n) {
        n = piece.n - at < UINT16_MAX ? piece.n - at : UINT16_MAX;
        put_stored_block(out, str_make(piece.p + at, n), false);
    }
    put_stored_block(out, STR(""), false); /* Go's reader holds data back until an empty block */
    return out->failed ? -E_NOMEM : 0;
}

int gzip_stream_end(struct gzip_stream *s, struct buf *out)
{
    start(s, out);
    put_stored_block(out, STR(""), true);
    put_le32(out, s->crc);
    put_le32(out, s->size_bytes);
    return out->failed ? -E_NOMEM : 0;
}

void gzip_stream_release(struct gzip_stream *s)
{
    deflate_free(s->compressor);
    s->compressor = NULL;
}
