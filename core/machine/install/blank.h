/* Whether a disk holds data. It knows no signatures: whatever is not erased counts as data. */
#ifndef INSTALL_BLANK_H
#define INSTALL_BLANK_H

#include "lib/codec/gpt.h"
#include "lib/port/crypto.h"

/* Partition tables, and the metadata of file systems, RAID, LVM, LUKS, ZFS and Ceph, lie within
 * this distance of a disk's ends. */
enum { BLANK_END_BYTES = 4 << 20 };

struct blank_samples {
    unsigned count;
    size_t bytes; /* whole sectors, at most BLANK_END_BYTES */
};

/* A few seconds on a spinning disk. */
#define BLANK_QUICK ((struct blank_samples){256, 4096})
/* About a minute on a spinning disk, and every byte of a disk of up to 4 GiB. */
#define BLANK_THOROUGH ((struct blank_samples){4096, 1 << 20})

/* All zeros, or all ones, as erased flash memory can read. n: whole sectors. */
bool blank_bytes(const uint8_t *p, size_t n);
/* Reads both ends, and then evenly spaced samples until it finds data. The data that it finds is
 * added to `digest`, which may be NULL. 1: blank; 0: it holds data; -E_IO, -E_NOMEM. */
int blank_check(const struct gpt_disk *disk, struct blank_samples samples,
                struct sha256 *digest) MUST_CHECK;
/* Writes the first sector, and then zeros to the rest of both ends. Each step is durable before the
 * next. */
int blank_erase_ends(const struct gpt_disk *disk, const uint8_t *first_sector,
                     struct err *err) MUST_CHECK;

#endif
