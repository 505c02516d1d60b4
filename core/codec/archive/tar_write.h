/* The parts of a tar archive in the ustar format of POSIX.1: header, content, padding. */
#ifndef CODEC_ARCHIVE_TAR_WRITE_H
#define CODEC_ARCHIVE_TAR_WRITE_H

#include "base/str.h"

struct tar_header {
    char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type, link[100];
    char magic[6], version[2], rest[247];
};

/* Of a regular file that root owns. The name must have less than 100 bytes. */
struct tar_header tar_file_header(const char *name, unsigned mode, uint32_t size_bytes,
                                  uint32_t mtime_s);
struct str tar_padding(size_t size_bytes); /* follows content of that size */
struct str tar_end_mark(void);

#endif
