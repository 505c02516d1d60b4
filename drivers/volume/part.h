/* A part of a volume: one file or directory in it, named by a relative path. These block. */
#ifndef DRIVERS_VOLUME_PART_H
#define DRIVERS_VOLUME_PART_H

#include <stdint.h>

#include "lib/base/err.h"

const char *volume_part_name(const char *part); /* its last component */
/* Opens the directory that holds it, following no link. -E_INVALID: it has no name of its own. */
int volume_part_open_parent(int volume_fd, const char *part, int *ret_fd,
                            struct err *err) MUST_CHECK;

enum volume_part_project { VOLUME_PART_WITH_VOLUME, VOLUME_PART_APART };

/*
 * Moves a directory beside the volume, with all in it, into the volume's quota project, even beyond
 * its limit, or into one of its own. Without project quotas it does nothing. It can be repeated,
 * and counts each file in *progress, which may be NULL.
 *
 * A file that also has a name in the volume stays in the volume's project. So do symbolic links and
 * special files, whose project the kernel cannot change.
 */
int volume_part_count(int volume_fd, int dir_fd, enum volume_part_project project,
                      uint64_t *progress, struct err *err) MUST_CHECK;

#endif
