/* Operations on the whole mount table of this process (mountinfo.h). They allocate. */
#ifndef KERNEL_GLUE_ABI_MOUNT_TABLE_H
#define KERNEL_GLUE_ABI_MOUNT_TABLE_H

#include "lib/base/str.h"

/* Detaches the mount at an absolute path without symbolic links, with all mounts below it. Their
 * peers elsewhere stay, such as the originals of a recursive bind mount. */
int mount_table_detach_tree(const char *path, struct err *err) MUST_CHECK;

/* For a mount point: 1 to detach it, 0 to leave it, or an error that ends the call. */
typedef int mount_table_select_fn(void *ctx, const char *path);
/* Detaches mounts until the table has none that is selected. Enters none of them. */
int mount_table_detach(mount_table_select_fn *selects, void *ctx, struct err *err) MUST_CHECK;

/* Whether the mount that holds an absolute path without symbolic links has shared propagation. */
bool mount_table_is_shared(const char *path);

#endif
