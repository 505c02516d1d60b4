/*
 * One file in the root directory of a FAT32 volume, read and written without mounting it: how a machine's
 * keelson.yaml gets into a disk image (Microsoft's FAT specification 1.03; UEFI 2.10, 13.3).
 */
#ifndef CONFIG_DISK_IMAGE_FAT_H
#define CONFIG_DISK_IMAGE_FAT_H

#include "base/buf.h"
#include "base/str.h"
#include "port/disk.h"

struct fat_place {
    const struct disk *disk;
    struct disk_file *file;
    uint64_t at, size_bytes; /* the volume within the file */
};

enum { FAT_NAME = 13 }; /* characters of a name that fit one entry of a long name */

/* Makes or replaces the file (ASCII, at most FAT_NAME characters, compared without case). content is not
 * empty. Whatever is interrupted, the name has its old content or the new one, and no other file is touched;
 * what an old content's place held is overwritten. -E_NO_SPACE, -E_CORRUPT and -E_UNSUPPORTED (no FAT32)
 * leave the volume's files as they were. */
int fat_put(const struct fat_place *place, const char *name, struct str content, int64_t now_s, struct err *err) MUST_CHECK;

/* Appends the file's content to out. -E_NOT_FOUND: there is no such file; -E_TOO_LARGE: out cannot hold it. */
int fat_get(const struct fat_place *place, const char *name, struct buf *out, struct err *err) MUST_CHECK;

#endif
