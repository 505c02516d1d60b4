/* See tar_write.h. */
#include "codec/archive/tar_write.h"

#include "base/str_buffer.h"
#include "codec/archive/tar_int.h"

_Static_assert(sizeof(struct tar_header) == TAR_BLOCK_BYTES, "one block");

static const char zeros[2 * TAR_BLOCK_BYTES];

struct tar_header tar_file_header(const char *name, unsigned mode, uint32_t size_bytes,
                                  uint32_t mtime_s)
{
    struct tar_header h = {
        .uid = "0000000", .gid = "0000000", .type = '0', .magic = "ustar", .version = {'0', '0'}};
    unsigned sum = 0;
    STR_MUST_COPY(h.name, sizeof h.name, str_of(name));
    STR_MUST_FORMAT(h.mode, sizeof h.mode, "%07o", mode);
    STR_MUST_FORMAT(h.size, sizeof h.size, "%011o", size_bytes);
    STR_MUST_FORMAT(h.mtime, sizeof h.mtime, "%011o", mtime_s);
    memset(h.checksum, ' ', sizeof h.checksum);
    for (size_t i = 0; i < sizeof h; i++)
        sum += ((const unsigned char *)&h)[i];
    STR_MUST_FORMAT(h.checksum, sizeof h.checksum - 1, "%06o", sum);
    return h;
}

struct str tar_padding(size_t size_bytes)
{
    return str_make(zeros, (TAR_BLOCK_BYTES - size_bytes % TAR_BLOCK_BYTES) % TAR_BLOCK_BYTES);
}

struct str tar_end_mark(void)
{
    return str_make(zeros, sizeof zeros);
}
