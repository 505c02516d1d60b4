/*
 * Recognizes what a disk or a partition holds. The bytes are untrusted, so only machine operations
 * read them, never PID 1. Types and UUIDs are spelled as by util-linux's blkid.
 */
#ifndef INSTALL_SUPERBLOCK_H
#define INSTALL_SUPERBLOCK_H

#include "lib/codec/gpt.h"

#define SUPERBLOCK_IN_RAID "is a member of a RAID array"

enum { SUPERBLOCK_LABEL_BYTES = 384 }; /* 128 UTF-16 code units */

struct superblock {
    const char *type; /* or "" */
    /* Of ext4 (also ext2 and ext3), XFS, btrfs, exFAT and NTFS; otherwise empty. The label is
     * UTF-8, with ? for each control character and invalid byte. */
    char uuid[GPT_GUID_TEXT], label[SUPERBLOCK_LABEL_BYTES + 1];
    const char *obstacle; /* why it must not be mounted, as a sentence without subject; or NULL */
    bool unclean;         /* it was not unmounted. XFS does not say so in its superblock */
    bool needs_check;     /* before it is written to */
    bool held_by_windows; /* NTFS: the log shows hibernation, Fast Startup or a crash */
};

/* -E_IO: the start of the device cannot be read. */
int superblock_read(const struct gpt_disk *device, struct superblock *ret_found) MUST_CHECK;
/* The type of RAID member that metadata at the device's end makes it, or NULL. Such a member looks
 * like the array, with its partitions. */
const char *superblock_raid_type(const struct gpt_disk *device);

#endif
