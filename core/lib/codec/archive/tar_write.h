/* The parts of a tar archive in the ustar and pax formats of POSIX.1: header, content, padding. */
#ifndef CODEC_ARCHIVE_TAR_WRITE_H
#define CODEC_ARCHIVE_TAR_WRITE_H

#include "lib/base/buf.h"
#include "lib/codec/archive/tar.h"

struct tar_header {
    char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type, link[100];
    char magic[6], version[2], user[32], group[32], major[8], minor[8], rest[167];
};

/* Of a regular file that root owns. The name must have less than 100 bytes. */
struct tar_header tar_file_header(const char *name, unsigned mode, uint32_t size_bytes,
                                  uint32_t mtime_s);
/* Of pax records that apply to the whole archive. */
struct tar_header tar_global_header(uint32_t size_bytes);

/* Appends all that precedes an entry's content. That of a sparse file, in GNU's form 1.0, consists
 * of these pieces; each but the last must fill whole blocks. -E_LIMIT: tar.h would not read it. */
int tar_put_entry(struct buf *out, const struct tar_entry *e, const struct tar_piece *pieces,
                  size_t piece_count) MUST_CHECK;
struct str tar_padding(size_t size_bytes); /* follows content of that size */
struct str tar_end_mark(void);

#endif
