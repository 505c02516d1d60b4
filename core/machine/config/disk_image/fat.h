/*
 * Files of a FAT32 volume, read and written without mounting it (Microsoft's FAT specification
 * 1.03; UEFI 2.10, 13.3). Paths are ASCII, such as "EFI/BOOT/BOOTX64.EFI", and are compared without
 * case. An interrupted write costs free space at most, which fsck.fat gives back.
 */
#ifndef CONFIG_DISK_IMAGE_FAT_H
#define CONFIG_DISK_IMAGE_FAT_H

#include "lib/base/buf.h"
#include "lib/base/str.h"
#include "lib/port/disk.h"

struct fat_place {
    const struct disk *disk;
    struct disk_file *file;
    uint64_t at, size_bytes; /* the volume within the file */
};

enum { FAT_NAME = 260 }; /* characters of one part of a path */
enum { FAT_HEAD_BYTES = 64 << 10 };

/* Creates or replaces the file, and creates its directories. content is not empty. Whenever this is
 * interrupted, the file has its old content or the new one, and no other file is touched. The old
 * content is overwritten. -E_NO_SPACE, -E_CORRUPT and -E_UNSUPPORTED (not FAT32) leave the volume's
 * files as they were. */
int fat_put(const struct fat_place *place, const char *path, struct str content, int64_t now_s,
            struct err *err) MUST_CHECK;
/* Replaces a file likewise, but its old content stays on the volume as kept_path, in another
 * directory, without being copied. If this is interrupted, both paths may share the old content
 * until it is repeated. -E_EXISTS: kept_path is a different file. */
int fat_put_keeping(const struct fat_place *place, const char *path, struct str content,
                    const char *kept_path, int64_t now_s, struct err *err) MUST_CHECK;

/* Gives a file a second name in its directory, unless that name exists. Both share the content,
 * which fsck.fat reports as an error until fat_purge has removed one of them. */
int fat_link(const struct fat_place *place, const char *path, const char *new_name, int64_t now_s,
             struct err *err) MUST_CHECK;

typedef bool fat_select_fn(const void *ctx, const char *path);
/* Removes the selected files, one at a time, and then frees every cluster that no file uses. */
int fat_purge(const struct fat_place *place, fat_select_fn *select, const void *ctx,
              struct err *err) MUST_CHECK;
/* head: the file's first FAT_HEAD_BYTES, or nothing if it is damaged. Paths are not unique, because
 * they have '?' for every character outside ASCII. */
typedef bool fat_scan_fn(void *ctx, const char *path, struct str head);
/* Passes every file to select. With `remove` it acts as fat_purge; otherwise it changes nothing. */
int fat_scan(const struct fat_place *place, fat_scan_fn *select, void *ctx, bool remove,
             struct err *err) MUST_CHECK;
/* Fills every free cluster with zeros, writing only those that hold something else. */
int fat_overwrite_free_space(const struct fat_place *place, struct err *err) MUST_CHECK;
/* Changes nothing. */
int fat_free_bytes_after_purge(const struct fat_place *place, fat_select_fn *select,
                               const void *ctx, uint64_t *ret_bytes, struct err *err) MUST_CHECK;

/* Appends the file's content to out. -E_NOT_FOUND; -E_TOO_LARGE: out cannot hold it. */
int fat_get(const struct fat_place *place, const char *path, struct buf *out,
            struct err *err) MUST_CHECK;
/* Appends the names in a directory to out, each followed by '\n'. -E_NOT_FOUND. */
int fat_list(const struct fat_place *place, const char *path, struct buf *out,
             struct err *err) MUST_CHECK;
int fat_free_bytes(const struct fat_place *place, uint64_t *ret_bytes, struct err *err) MUST_CHECK;

/* The size of the smallest volume with such sectors: FAT32 has at least 65,525 clusters. */
uint64_t fat_min_bytes(unsigned sector_bytes);
/* How many bytes of files a new volume holds. */
uint64_t fat_capacity_bytes(uint64_t size_bytes, unsigned sector_bytes);
/* Creates an empty volume. If this is interrupted, the place holds the former volume or none. */
int fat_format(const struct fat_place *place, unsigned sector_bytes, const char *label,
               uint32_t volume_id, struct err *err) MUST_CHECK;

#endif
