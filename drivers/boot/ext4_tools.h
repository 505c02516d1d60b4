/* Creates and repairs the ext4 file systems of the state partition and of data disks. */
#ifndef DRIVERS_BOOT_EXT4_TOOLS_H
#define DRIVERS_BOOT_EXT4_TOOLS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/buf.h"

/* In lost+found: the output of each repair of a damaged file system. */
#define EXT4_REPAIR_LOG "e2fsck.log"

enum { EXT4_TOOLS_BLOCK_BYTES = 4096, EXT4_LARGEST_JOURNAL_FROM_MIB = 32768 };

enum { EXT4_REPAIR_LOG_BYTES = 1024 * 1024 }; /* for each repair */

struct ext4_new {
    const char *device;
    uint64_t offset_bytes, size_bytes;
    const char *label;
    const char *uuid; /* or "random" */
};

/* With project quotas and fscrypt. Fails if the device is in use. Needs the system image. */
int ext4_tools_create(const struct ext4_new *fs, struct err *err) MUST_CHECK;
/* For a file system of an earlier release, which can still mount it afterwards. Does nothing unless
 * it was unmounted cleanly. A failure is logged. */
void ext4_tools_enable_encryption(const char *tune2fs, const char *device);
/* Runs that e2fsck, with the backup superblocks if need be, until the file system is clean.
 * Appends its output to `log`. */
int ext4_tools_check(const char *e2fsck, const char *device, struct buf *log, bool *ret_repaired,
                     struct err *err) MUST_CHECK;
/* Whether the device reads its superblock and keeps failing to write the same bytes back, as a
 * worn-out SSD or SD card does. It must not be mounted. */
bool ext4_tools_refuses_writes(const char *device);
/* Writes nothing, so the journal is not replayed, and the last changes may be missing. The
 * device stays read-only until ext4_tools_refuses_writes tests it. */
int ext4_tools_mount_read_only(const char *device, const char *where, struct err *err) MUST_CHECK;
/* For after each writable mount. Adds `log` to EXT4_REPAIR_LOG, which makes the repair a finding.
 * If that is empty, it adds a line only for an earlier check that has repaired the device or has
 * not ended, and is not recorded yet. A failure is logged. */
void ext4_tools_record_repair(const char *device, const char *mount_point, struct str log);
/* mke2fs's choice, up to 256 MiB: more takes minutes to zero on an SD card. */
uint64_t ext4_tools_journal_mib(uint64_t blocks);

#endif
