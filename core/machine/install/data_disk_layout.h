/*
 * What a data disk of the appliance holds: a GPT with one ext4 partition, PARTITION_DATA. The
 * partition's GUID is the disk's ID (lib/port/data_disk.h) and the file system's UUID. As in
 * target.h, one write of the first sector makes each transition:
 *
 *   any content --begin--> unfinished --(the caller makes the file system)--finish--> formatted
 *
 * Linux sees no partition on an unfinished disk. It counts as unfinished only while there is
 * nothing but its own table outside the partition, so a disk that was put to another use is foreign
 * again.
 */
#ifndef INSTALL_DATA_DISK_LAYOUT_H
#define INSTALL_DATA_DISK_LAYOUT_H

#include "lib/codec/gpt.h"
#include "lib/port/crypto.h"

#define PARTITION_DATA "KEELSON-DATA"

enum { DATA_DISK_MIN_MIB = 64 };

enum data_disk_content {
    DATA_DISK_BLANK,
    DATA_DISK_UNFINISHED,
    DATA_DISK_FORMATTED,
    DATA_DISK_FOREIGN,
    DATA_DISK_UNREADABLE,
};

struct data_disk_layout {
    struct gpt table;
    struct gpt_partition partition;
    unsigned number;
};

struct data_disk_inspection {
    enum data_disk_content content;
    char id[GPT_GUID_TEXT]; /* of an unfinished or formatted disk; else "" */
    /* Changes when the disk is formatted, when a formatted one is mounted, and when the ends of a
     * foreign one are written. */
    uint8_t digest[SHA256_BYTES];
};

/* Reads only the table. False unless the disk is formatted. */
bool data_disk_layout_read(const struct gpt_disk *disk, struct data_disk_layout *ret_layout);
/* Only reads. Blank is BLANK_QUICK of blank.h. */
struct data_disk_inspection data_disk_layout_inspect(const struct gpt_disk *disk);

/* Destroys what the disk holds, and gives it a new ID, unless it is unfinished. -E_NO_SPACE: it is
 * too small, and nothing was written. */
int data_disk_layout_begin(const struct gpt_disk *disk, struct data_disk_layout *ret_layout,
                           struct err *err) MUST_CHECK;
/* The file system must be durable. */
int data_disk_layout_finish(const struct gpt_disk *disk, struct err *err) MUST_CHECK;
/* Extends the partition if the disk has been enlarged and has no other. Safe at any power cut. */
int data_disk_layout_grow(const struct gpt_disk *disk, struct data_disk_layout *layout,
                          struct err *err) MUST_CHECK;

#endif
