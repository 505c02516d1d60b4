/*
 * Splits keelson.yaml into what may stay on the boot partition and its secrets, and joins the two
 * again. Pure.
 *
 * The file that stays is a valid keelson.yaml whose `boot_partition.imported` lists the keys that
 * were taken out. The secrets are a JSON object with a member for each of those paths.
 */
#ifndef CONFIG_CONFIG_IMPORT_H
#define CONFIG_CONFIG_IMPORT_H

#include "lib/base/buf.h"
#include "machine/config/config.h"

/* The complete file, in the arena; `file` itself if it lists no keys. A key that the file sets
 * again wins. secrets is empty if there are none: -E_NOT_FOUND if the file needs one. */
int config_import_join(struct arena *a, struct str file, struct str secrets, struct str *ret_file,
                       struct err *err) MUST_CHECK;
/* Appends the parts of a complete file. Comments are dropped, since they may hold secrets too.
 * Returns how many keys are secrets, or -E_*. Joining the parts is known to restore the file. */
int config_import_split(struct arena *a, struct str file, struct buf *rest, struct buf *secrets,
                        struct err *err) MUST_CHECK;

#endif
