/*
 * The disk that the installer writes to. Its first sector tells how far the installation is, and
 * one write of that sector makes each transition:
 *
 *   blank, foreign, Keelson --begin--> unfinished --finish--> installed
 *
 * An unfinished disk has no protective MBR, so neither firmware nor Linux sees partitions on it.
 * Half of an installed disk's GUID is a digest of the other half and of the installer's ID, by
 * which the installer recognizes its own work, whatever the node has done since.
 */
#ifndef INSTALL_TARGET_H
#define INSTALL_TARGET_H

#include "lib/codec/gpt.h"
#include "lib/port/crypto.h"

enum { BIOS_SECTOR_BYTES = 512 };

enum target_content {
    TARGET_BLANK,
    TARGET_UNFINISHED,
    TARGET_INSTALLED, /* by this installer */
    TARGET_KEELSON,   /* any other Keelson node */
    TARGET_FOREIGN,
    TARGET_UNREADABLE,
};

struct installer_id {
    uint8_t digest[SHA256_BYTES];
};

struct target_layout {
    struct gpt table;
    struct gpt_partition esp, state, boot; /* partitions 1, 2 and 3; boot may be all zeros */
    struct gpt_partition backup;           /* lib/codec/backup_partition.h; or all zeros */
};

/* Of the disk that the installer runs from, and its keelson.yaml. */
struct installer_id installer_id_of(const uint8_t disk_guid[GPT_GUID], struct str config);

/* Only reads. A disk is blank if both ends and samples between them are erased. */
enum target_content target_inspect(const struct gpt_disk *disk, const struct installer_id *id);
/* Only computes. esp_bytes: of the installer's disk. backup_bytes: of the backup in a partition
 * there, or 0. -E_NO_SPACE names the minimum size. */
int target_plan(const struct gpt_disk *disk, const struct installer_id *id, uint64_t esp_bytes,
                uint64_t backup_bytes, struct target_layout *ret_layout,
                struct err *err) MUST_CHECK;
/* Destroys what the disk holds, and formats the FAT partitions. */
int target_begin(const struct gpt_disk *disk, const struct target_layout *layout,
                 struct err *err) MUST_CHECK;
/* The content of all partitions must be durable. Installs the ESP's boot loader for a legacy BIOS,
 * if it has one and the disk's sectors have BIOS_SECTOR_BYTES.
 * booted_by_bios marks the protective MBR's partition active. Some BIOSes skip a disk without that
 * flag, and some UEFI firmware skips a disk with it. */
int target_finish(const struct gpt_disk *disk, const struct target_layout *layout,
                  bool booted_by_bios, struct err *err) MUST_CHECK;

#endif
