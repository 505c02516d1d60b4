/* The installer's work in the partitions of its target, which are not in its table yet. */
#ifndef DRIVERS_INSTALL_TARGET_FILES_H
#define DRIVERS_INSTALL_TARGET_FILES_H

#include "drivers/install/raw_disk.h"

/* Checks that the source (install_source.h) holds the running release, whole. */
int target_files_check_source(struct err *err) MUST_CHECK;
/* Copies the source's ESP to partition 1, which is formatted, with this keelson.yaml. Formats
 * partition 2, and copies the directory `system` of state_dir. Reads both back. */
int target_files_write(struct raw_disk *disk, const char *path, const struct gpt *table,
                       const char *state_dir, struct str config, struct err *err) MUST_CHECK;

#endif
