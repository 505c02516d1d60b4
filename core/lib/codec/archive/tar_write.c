/* See tar_write.h. */
#include "lib/codec/archive/tar_write.h"

#include <inttypes.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/archive/tar_int.h"

_Static_assert(sizeof(struct tar_header) == TAR_BLOCK_BYTES, "one block");

enum { NUMBER_TEXT = 40, SECOND_NS = 1000000000, MAP_MAX_BYTES = (TAR_SPARSE_PIECES + 1) * 42 };

static const char zeros[2 * TAR_BLOCK_BYTES];

/* False if the value does not fit; the field is then 0. */
static bool set_octal(char *field, size_t size, uint64_t value)
{
    const bool fits = value >> 3 * (size - 1) == 0;
    STR_MUST_FORMAT(field, size, "%0*" PRIo64, (int)size - 1, fits ? value : 0);
    return fits;
}

static void set_checksum(struct tar_header *h)
{
    unsigned sum = 0;
    memset(h->checksum, ' ', sizeof h->checksum);
    for (size_t i = 0; i < sizeof *h; i++)
        sum += ((const unsigned char *)h)[i];
    set_octal(h->checksum, sizeof h->checksum - 1, sum);
}

static struct tar_header header_of(char type, const char *name, unsigned mode, uint32_t size_bytes,
                                   uint32_t mtime_s)
{
    struct tar_header h = {
        .uid = "0000000", .gid = "0000000", .type = type, .magic = "ustar", .version = {'0', '0'}};
    STR_MUST_COPY(h.name, sizeof h.name, str_of(name));
    set_octal(h.mode, sizeof h.mode, mode);
    set_octal(h.size, sizeof h.size, size_bytes);
    set_octal(h.mtime, sizeof h.mtime, mtime_s);
    set_checksum(&h);
    return h;
}

struct tar_header tar_file_header(const char *name, unsigned mode, uint32_t size_bytes,
                                  uint32_t mtime_s)
{
    return header_of('0', name, mode, size_bytes, mtime_s);
}

struct tar_header tar_global_header(uint32_t size_bytes)
{
    return header_of('g', "pax_global_header", 0644, size_bytes, 0);
}

/* A record's length counts its own digits. */
static void put_record(struct buf *records, const char *prefix, const char *key, struct str value)
{
    const size_t rest = strlen(prefix) + strlen(key) + value.n + strlen(" =\n");
    size_t digits = 1;
    for (size_t limit = 10; rest + digits >= limit; limit *= 10)
        digits++;
    buf_printf(records, "%zu %s%s=", rest + digits, prefix, key);
    buf_append_str(records, value);
    buf_putc(records, '\n');
}

static void put_number(struct buf *records, const char *key, uint64_t value)
{
    char text[NUMBER_TEXT];
    STR_MUST_FORMAT(text, sizeof text, "%" PRIu64, value);
    put_record(records, "", key, str_of(text));
}

static void set_number(struct buf *records, const char *key, char *field, size_t size,
                       uint64_t value)
{
    if (!set_octal(field, size, value))
        put_number(records, key, value);
}

static void set_text(struct buf *records, const char *key, char *field, size_t size,
                     const char *text)
{
    const size_t n = strlen(text);
    memcpy(field, text, n < size ? n : size);
    if (n > size)
        put_record(records, "", key, str_of(text));
}

static void set_time(struct buf *records, struct tar_header *h, const struct tar_entry *e)
{
    char text[NUMBER_TEXT];
    if (set_octal(h->mtime, sizeof h->mtime, (uint64_t)e->mtime_s) && !e->mtime_ns)
        return;
    if (e->mtime_s < 0 && e->mtime_ns)
        STR_MUST_FORMAT(text, sizeof text, "-%" PRId64 ".%09u", -(e->mtime_s + 1),
                        SECOND_NS - e->mtime_ns);
    else
        STR_MUST_FORMAT(text, sizeof text, "%" PRId64 ".%09u", e->mtime_s, e->mtime_ns);
    put_record(records, "", "mtime", str_of(text));
}

/* Returns the size of the map and the pieces. */
static uint64_t put_sparse(struct buf *records, struct buf *map, const struct tar_entry *e,
                           const struct tar_piece *pieces, size_t piece_count)
{
    uint64_t data_bytes = 0;
    put_number(records, "GNU.sparse.major", 1);
    put_number(records, "GNU.sparse.minor", 0);
    put_record(records, "", "GNU.sparse.name", str_of(e->path));
    put_number(records, "GNU.sparse.realsize", e->size_bytes);
    buf_printf(map, "%zu\n", piece_count);
    for (size_t i = 0; i < piece_count; i++) {
        buf_printf(map, "%" PRIu64 "\n%" PRIu64 "\n", pieces[i].offset, pieces[i].bytes);
        data_bytes += pieces[i].bytes;
    }
    buf_append_str(map, tar_padding(buf_len(map)));
    return buf_len(map) + data_bytes;
}

int tar_put_entry(struct buf *out, const struct tar_entry *e, const struct tar_piece *pieces,
                  size_t piece_count)
{
    static const char types[] = {
        [TAR_FILE] = '0',  [TAR_HARDLINK] = '1',  [TAR_SYMLINK] = '2', [TAR_CHAR] = '3',
        [TAR_BLOCK] = '4', [TAR_DIRECTORY] = '5', [TAR_FIFO] = '6'};
    CLEANUP_BUF struct buf records, map;
    struct tar_header h = header_of(types[e->type], "", e->mode, 0, 0);
    buf_init(&records, TAR_EXTENDED_BYTES);
    buf_init(&map, MAP_MAX_BYTES);
    set_text(&records, "path", h.name, sizeof h.name, e->sparse ? "GNUSparseFile.0/file" : e->path);
    set_text(&records, "linkpath", h.link, sizeof h.link, e->link);
    set_number(&records, "uid", h.uid, sizeof h.uid, e->uid);
    set_number(&records, "gid", h.gid, sizeof h.gid, e->gid);
    set_number(&records, "size", h.size, sizeof h.size,
               e->sparse ? put_sparse(&records, &map, e, pieces, piece_count) : e->size_bytes);
    set_time(&records, &h, e);
    set_octal(h.major, sizeof h.major, e->dev_major);
    set_octal(h.minor, sizeof h.minor, e->dev_minor);
    set_checksum(&h);
    for (size_t i = 0; i < e->xattr_count; i++)
        put_record(&records, "SCHILY.xattr.", e->xattrs[i].name, e->xattrs[i].value);
    if (records.failed || map.failed || e->xattr_count > TAR_XATTRS ||
        piece_count > TAR_SPARSE_PIECES)
        return -E_LIMIT;
    if (buf_len(&records)) {
        const struct tar_header x =
            header_of('x', "PaxHeader", 0644, (uint32_t)buf_len(&records), 0);
        buf_append(out, &x, sizeof x);
        buf_append_str(out, buf_str(&records));
        buf_append_str(out, tar_padding(buf_len(&records)));
    }
    buf_append(out, &h, sizeof h);
    buf_append_str(out, buf_str(&map));
    return 0;
}

struct str tar_padding(size_t size_bytes)
{
    return str_make(zeros, (TAR_BLOCK_BYTES - size_bytes % TAR_BLOCK_BYTES) % TAR_BLOCK_BYTES);
}

struct str tar_end_mark(void)
{
    return str_make(zeros, sizeof zeros);
}
