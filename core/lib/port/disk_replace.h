/*
 * file_write_atomic (lib/port/file.h) for a struct disk: after a failure or a power cut, the file
 * has its old or its new content, and after success the new one is durable. A failure removes the
 * temporary file; a power cut may leave it for the next call to reuse.
 */
#ifndef PORT_DISK_REPLACE_H
#define PORT_DISK_REPLACE_H

#include "lib/base/str.h"
#include "lib/port/disk.h"

int disk_replace(const struct disk *d, const char *name, const char *temporary,
                 struct str content) MUST_CHECK;

/* Writes the content into an empty file. -E_* cancels the replacement and is returned. */
typedef int disk_fill_fn(void *ctx, const struct disk *d, struct disk_file *file);
int disk_replace_with(const struct disk *d, const char *name, const char *temporary,
                      disk_fill_fn *fill, void *ctx) MUST_CHECK;

#endif
