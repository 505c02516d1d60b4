/* Copies between the machine's own mounted file systems. Only directories and regular files count.
 */
#ifndef DRIVERS_INSTALL_TREE_COPY_H
#define DRIVERS_INSTALL_TREE_COPY_H

#include <stdbool.h>

#include "lib/base/err.h"

/* from is a file or a directory. What exists is overwritten. Files are durable, their names not. */
int tree_copy(const char *from, const char *to, struct err *err) MUST_CHECK;
/* -E_IO unless `to` has all files of `from`, with the same content. */
int tree_compare(const char *from, const char *to, struct err *err) MUST_CHECK;

/* Mounts a partition on a directory, which it creates, and unmounts what a killed step left there.
 */
int tree_mount(const char *device, const char *type, const char *where, bool read_only,
               struct err *err) MUST_CHECK;
/* Returns rc, unless that is 0 and the unmounting fails. */
int tree_unmount(const char *where, int rc, struct err *err) MUST_CHECK;

#endif
