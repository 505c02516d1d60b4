/*
 * What restic cannot bring back travels in one more file of the snapshot, if a volume has any:
 *
 *  - link targets that are not UTF-8, which restic before 0.16.1 replaces with U+FFFD
 *  - extended attributes with such names, which all versions do
 *  - `trusted.*` and `security.*` attributes, which need a capability that the sandbox lacks
 *
 * The file is a sequence of records PATH NUL NAME NUL VALUE NUL. The path is relative to the
 * volume, NAME is an attribute's or empty for a link's target, and VALUE is in base64. A record
 * without a path says that others were left out. The functions block, and run outside the sandbox.
 */
#ifndef DRIVERS_RESTIC_SUPPLEMENT_H
#define DRIVERS_RESTIC_SUPPLEMENT_H

#include "drivers/restic/watchdog.h"
#include "lib/base/str.h"

/* It sorts after each claim's path, which must stay the snapshot's first. */
#define RESTIC_SUPPLEMENT_PATH "/volumes/~attributes"

enum { RESTIC_SUPPLEMENT_MAX_BYTES = 16 * 1024 * 1024 };

/* Whether restic changes that text, or may have changed it. */
bool restic_supplement_has_text(struct str text);
bool restic_supplement_has_xattr(const char *name);

/* Appends the volume's records. `warning` is set if some are left out. -E_LIMIT: its files have far
 * more holes than size_bytes. restic would read them for hours, while all other backups wait. */
int restic_supplement_write(int volume_fd, int64_t size_bytes, int out_fd,
                            struct restic_watchdog *watchdog, struct err *warning,
                            struct err *err) MUST_CHECK;

/* Applies those of `part` ("": all) to the restored files in staging_fd, which stands for the
 * directory that holds the part. `warning` is set if some are malformed or cannot be applied. It
 * follows no link, and changes the working directory. */
int restic_supplement_apply(int in_fd, int staging_fd, const char *part, struct err *warning,
                            struct err *err) MUST_CHECK;

#endif
