/* The ext4 file system of the state partition: mounting, growing and repairing it. Only the
 * installer formats it. */
#ifndef DRIVERS_BOOT_STATE_FS_H
#define DRIVERS_BOOT_STATE_FS_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

/*
 * Mounts it, grown to its partition and with a journal that fits its size. On failure it is left
 * unmounted. -E_CORRUPT: call state_fs_check, then this again with `checked`; the message says why.
 * -E_NO_SPACE: the disk is below the minimum size, and has not been used yet.
 */
int state_fs_mount(const char *where, bool checked, struct err *err) MUST_CHECK;
/* Runs e2fsck, with the backup superblocks if need be, until the file system is clean. */
int state_fs_check(bool *ret_repaired, struct err *err) MUST_CHECK;
/* Creates it on a partition of that size, as image/media/mkdisk does. Needs the system image. */
int state_fs_create(const char *device, uint64_t size_bytes, struct err *err) MUST_CHECK;

#endif
