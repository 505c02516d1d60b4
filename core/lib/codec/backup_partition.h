/*
 * A partition that carries a backup to a new node, if the boot partition cannot. `keelson restore`
 * appends it to a disk image or an ISO. The installer and a flashed node put it at the end of the
 * node's disk, and the node erases it once it has served the restored cluster.
 *
 * A header of 4096 bytes: "KEELPAR1", the backup's size as a little-endian u64, zeros. Then the
 * backup, which has its own checksums.
 */
#ifndef CODEC_BACKUP_PARTITION_H
#define CODEC_BACKUP_PARTITION_H

#include "lib/codec/gpt.h"

/* Also the value of `restore` in keelson.yaml that selects it. */
#define BACKUP_PARTITION "KEELSON-BACKUP"

enum { BACKUP_PARTITION_NUMBER = 4, BACKUP_PARTITION_HEADER_BYTES = 4096 };

struct backup_partition_source {
    int (*read)(void *ctx, uint64_t at, void *p, size_t n); /* as in struct gpt_disk */
    void *ctx;
    uint64_t at, size_bytes; /* of the backup */
};

/* False: these are not the first bytes of such a partition. */
bool backup_partition_parse(struct str start, uint64_t *ret_size_bytes);
/* What a partition needs for that backup: whole MiB. */
uint64_t backup_partition_bytes(uint64_t size_bytes);
/* The source is valid while the disk is. -E_CORRUPT: no header, or one with an impossible size. */
int backup_partition_open(const struct gpt_disk *disk, const struct gpt_partition *partition,
                          struct backup_partition_source *ret_source, struct err *err) MUST_CHECK;
/* Writes header and backup from sector `first` on, flushes, and reads the backup back. */
int backup_partition_write(const struct gpt_disk *disk, uint64_t first,
                           const struct backup_partition_source *source,
                           struct err *err) MUST_CHECK;
/* Overwrites the backup and then the header, durably. Safe to repeat. */
int backup_partition_erase(const struct gpt_disk *disk, const struct gpt_partition *partition,
                           struct err *err) MUST_CHECK;

#endif
