/*
 * The system image: this release's modules, firmware and tools, as a file of the state partition
 * (system/HASH.img). The kernel image holds its dm-verity root hash.
 */
#ifndef DRIVERS_BOOT_SYSTEM_IMAGE_H
#define DRIVERS_BOOT_SYSTEM_IMAGE_H

#include "lib/base/err.h"

#define SYSTEM_DIR         "/system"
#define SYSTEM_VERITY_FILE "/lib/system.verity" /* "ROOT-HASH DATA-BLOCKS" */

/* Mounts it on SYSTEM_DIR, /lib/modules and /lib/firmware, and frees the memory of the kernel
 * image's own modules and firmware. On failure those stay. May be repeated. */
int system_image_mount(const char *state_dir, struct err *err) MUST_CHECK;
/* Reads all of the mounted image, so that dm-verity checks every block. */
int system_image_verify(struct err *err) MUST_CHECK;
/* Frees the memory of the repair tools, and makes the root file system read-only for good. */
int system_image_protect_root(struct err *err) MUST_CHECK;

#endif
