/* `keelson migrate` cannot write to ext4, and leaves the system image on KEELSON-BOOT. */
#ifndef DRIVERS_INSTALL_MIGRATED_SYSTEM_H
#define DRIVERS_INSTALL_MIGRATED_SYSTEM_H

#include "lib/base/err.h"

/* Copies it to path, which is STATE_DIR/system/NAME, atomically. -E_NOT_FOUND: it is not there. */
int migrated_system_copy(const char *state_dir, const char *path, struct err *err) MUST_CHECK;

#endif
