/* A part of a volume: one file or directory in it, named by a relative path. These block. */
#ifndef DRIVERS_VOLUME_PART_H
#define DRIVERS_VOLUME_PART_H

#include "lib/base/err.h"

const char *volume_part_name(const char *part); /* its last component */
/* Opens the directory that holds it, following no link. -E_INVALID: it has no name of its own. */
int volume_part_open_parent(int volume_fd, const char *part, int *ret_fd,
                            struct err *err) MUST_CHECK;

#endif
