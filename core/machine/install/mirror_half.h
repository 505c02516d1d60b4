/*
 * One half of a mirrored data disk: a partition with Linux md's RAID1 metadata, version 1.2
 * (include/uapi/linux/raid/md_p.h), in front of the file system.
 *
 *   0     64 KiB      68 KiB       72 KiB   1 MiB
 *   GPT   partition   superblock   bitmap   ext4
 *
 * The file system lies where a plain data disk has it, so a conversion moves no data. The array's
 * UUID is the data disk's ID. The kernel keeps the metadata; only its first version is written
 * here.
 */
#ifndef INSTALL_MIRROR_HALF_H
#define INSTALL_MIRROR_HALF_H

#include "lib/codec/gpt.h"

enum {
    MIRROR_PARTITION_AT = 64 << 10,
    MIRROR_SUPERBLOCK_AT = MIRROR_PARTITION_AT + 4096,
    MIRROR_DATA_AT = 1 << 20,
    MIRROR_NUMBERS = 128, /* so that the superblock fits into one sector */
};

struct mirror_half {
    char id[GPT_GUID_TEXT];  /* of this half */
    uint8_t array[GPT_GUID]; /* the data disk's ID, as a UUID */
    int number;              /* of this half in the array */
    int partner;             /* the number of the other half, if they last ran together; or -1 */
    int unused_number;       /* above those of all halves that it has ever run with */
    bool whole;              /* it is not a rebuild's unfinished target */
    bool dirty;              /* writes were in flight, or the halves were not yet equal again */
    int64_t events, time_s;  /* the count and the time of the superblock's last update */
    uint64_t size_bytes;     /* of the array */
    uint64_t created;        /* the same on both halves */
};

/* False: no valid superblock of such a mirror, or it cannot be read. */
bool mirror_half_read(const struct gpt_disk *disk, struct mirror_half *ret_half);
/* Writes the metadata durably, and nothing outside it. A whole half is the only one of a new array;
 * any other is a spare. Takes array, number, whole, size_bytes and created from `half`.
 * data_bytes: the partition's size from MIRROR_DATA_AT on. */
int mirror_half_write(const struct gpt_disk *disk, const struct mirror_half *half,
                      const uint8_t guid[GPT_GUID], uint64_t data_bytes,
                      struct err *err) MUST_CHECK;

#endif
