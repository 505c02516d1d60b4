/*
 * Recognizes what a disk or a partition holds. The bytes are untrusted, so only machine operations
 * read them, never PID 1. Types and UUIDs are spelled as by util-linux's blkid.
 */
#ifndef INSTALL_SUPERBLOCK_H
#define INSTALL_SUPERBLOCK_H

#include "lib/codec/gpt.h"

enum { SUPERBLOCK_LABEL_BYTES = 384 }; /* 128 UTF-16 code units */

struct superblock {
    const char *type; /* or "" */
    /* Of ext4 (also ext2 and ext3), XFS, btrfs, exFAT and NTFS; otherwise empty. The label is
     * UTF-8, with ? for each control character and invalid byte. */
    char uuid[GPT_GUID_TEXT], label[SUPERBLOCK_LABEL_BYTES + 1];
    const char *obstacle; /* why it must not be mounted, as a sentence without subject; or NULL */
    bool unclean;         /* it was not unmounted. XFS does not say so in its superblock */
    bool needs_check;     /* before it is written to */
};

/* -E_IO: the start of the device cannot be read. */
int superblock_read(const struct gpt_disk *device, struct superblock *ret_found) MUST_CHECK;

#endif
