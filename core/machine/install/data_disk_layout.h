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
 *
 * A half of a mirror (mirror_half.h) has the partition PARTITION_MIRROR instead, which releases
 * without mirrors do not know. Its GUID is the ID of that half.
 *
 *   formatted --convert--> half <--make_half-- unfinished
 */
#ifndef INSTALL_DATA_DISK_LAYOUT_H
#define INSTALL_DATA_DISK_LAYOUT_H

#include "lib/codec/gpt.h"
#include "lib/port/crypto.h"
#include "machine/install/mirror_half.h"

#define PARTITION_DATA   "KEELSON-DATA"
#define PARTITION_MIRROR "KEELSON-MIRROR"

enum { DATA_DISK_MIN_MIB = 64 };

enum data_disk_content {
    DATA_DISK_BLANK,
    DATA_DISK_UNFINISHED,
    DATA_DISK_FORMATTED,
    DATA_DISK_HALF,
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
    char id[GPT_GUID_TEXT]; /* of an unfinished or formatted disk, or of a half's mirror; else "" */
    /* Changes when the disk is formatted, when a formatted one is mounted, and when the ends of a
     * foreign one are written. */
    uint8_t digest[SHA256_BYTES];
};

/* Reads only the table. False unless the disk is formatted. */
bool data_disk_layout_read(const struct gpt_disk *disk, struct data_disk_layout *ret_layout);
/* False unless it is a half. ret_id: that of the data disk. */
bool data_disk_layout_read_half(const struct gpt_disk *disk, struct data_disk_layout *ret_layout,
                                struct mirror_half *ret_half, char ret_id[GPT_GUID_TEXT]);
/* Where the file system of a half is. */
struct gpt_partition data_disk_layout_half_data(const struct gpt_disk *disk,
                                                const struct data_disk_layout *layout);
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
/* Makes a formatted disk, which is not mounted, the only half of a mirror. A power cut leaves one
 * or the other, and the file system is not written. -E_UNSUPPORTED: another program has moved the
 * partition, and nothing was written. */
int data_disk_layout_convert(const struct gpt_disk *disk, struct data_disk_layout *layout,
                             int64_t now_s, struct err *err) MUST_CHECK;
/* The size of the largest mirror that the disk can join. */
uint64_t data_disk_layout_room_bytes(const struct gpt_disk *disk);
/* After data_disk_layout_begin: makes it a spare of the mirror that `source` is a half of. */
int data_disk_layout_make_half(const struct gpt_disk *disk, struct data_disk_layout *layout,
                               const struct mirror_half *source, int number,
                               struct err *err) MUST_CHECK;

#endif
