/* Partitions of a whole disk, for the modules that write to one without mounting it. */
#ifndef INSTALL_VOLUME_H
#define INSTALL_VOLUME_H

#include "lib/codec/gpt.h"
#include "machine/config/disk_image/fat.h"

#define VOLUME_BOOT_LABEL "KEELSON-B" /* a FAT label is too short for the partition's name */

/* Valid while the disk is. */
struct fat_place volume_of(const struct gpt_disk *disk, const struct gpt_partition *partition);
/* Creates an empty FAT32 volume, whose ID is taken from the partition's GUID. */
int volume_format(const struct gpt_disk *disk, const struct gpt_partition *partition,
                  const char *label, struct err *err) MUST_CHECK;
/* A new partition of these sectors, with a random GUID. */
struct gpt_partition volume_new_partition(const char *name, const uint8_t type[GPT_GUID],
                                          uint64_t first, uint64_t sectors);
/* The first sector behind the last whole MiB that partitions may use. */
uint64_t volume_usable_end(const struct gpt_disk *disk);
/* `at` counts from the start of the disk. */
int volume_write_durably(const struct gpt_disk *disk, uint64_t at, const void *p, size_t n,
                         struct err *err) MUST_CHECK;

struct volume_ext4 {
    uint64_t size_bytes;
    uint64_t free_bytes; /* as of its last mount or unmount */
    uint64_t mounts;     /* changes whenever it is mounted */
    uint8_t uuid[16];
    bool has_errors; /* that the kernel has recorded */
};

/* -E_CORRUPT: the partition has no ext4 superblock. */
int volume_read_ext4(const struct gpt_disk *disk, const struct gpt_partition *partition,
                     struct volume_ext4 *ret_fs, struct err *err) MUST_CHECK;

#endif
