/* Makes one file equal to another, writing only what differs. It blocks. */
#ifndef DRIVERS_VOLUME_FILE_COPY_H
#define DRIVERS_VOLUME_FILE_COPY_H

#include <stdbool.h>
#include <sys/stat.h>

#include <stdint.h>

#include "lib/base/err.h"

enum { FILE_COPY_CHUNK_BYTES = 128 * 1024, FILE_COPY_XATTR_BYTES = 64 * 1024 };

struct file_copy {
    /* Called before each piece of work, with the most that it writes. A failure ends the copy. */
    int (*step)(void *ctx, int64_t bytes, struct err *err);
    void *ctx;
    char from[FILE_COPY_CHUNK_BYTES], to[FILE_COPY_CHUNK_BYTES]; /* private, like `names` */
    char names[FILE_COPY_XATTR_BYTES];
};

/* Size, data and holes of a regular file. If it changes meanwhile, the copy is a mixture. */
int file_copy_content(struct file_copy *c, int from_fd, int to_fd, struct err *err) MUST_CHECK;

/* The labels of security modules are the host's to give, and our own marks are not a copy's. */
bool file_copy_keeps_xattr(const char *name);

/* Extended attributes, ACLs included, and the owner, mode and both times in `st`. The files may be
 * of any type, and the descriptors O_PATH. */
int file_copy_attributes(struct file_copy *c, int from_fd, const struct stat *st, int to_fd,
                         struct err *err) MUST_CHECK;

#endif
