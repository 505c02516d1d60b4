/* Erasing a mounted file system for a reset. */
#ifndef DRIVERS_BOOT_ERASE_H
#define DRIVERS_BOOT_ERASE_H

#include "lib/base/err.h"

/* Removes all entries but those in `keep`, which ends with NULL, immutable ones too, and flushes
 * the file system. Small files directly in the directory are overwritten first. It can be
 * interrupted and repeated. 0 also if there is no such directory. */
int erase_directory(const char *dir, const char *const *keep, struct err *err) MUST_CHECK;

#endif
