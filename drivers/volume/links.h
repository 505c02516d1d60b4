/*
 * The user-visible paths of a configMap, secret, projected or downwardAPI volume (volume.h):
 * symbolic links into `..data`, and the mount points of volumes that are mounted below it.
 *
 * A mount point must survive updates, so it is never behind `..data`. A linked directory on the way
 * to one becomes a real directory of links. A linked file that is one becomes a real file, which is
 * then updated in place for the containers that do not cover it.
 */
#ifndef DRIVERS_VOLUME_LINKS_H
#define DRIVERS_VOLUME_LINKS_H

#include <sys/stat.h>

#include "lib/port/runtime.h"

/* Mode bit of the empty files that are made as mount points: they are not part of the payload. */
enum { LINKS_MOUNT_POINT = S_ISVTX };

/* After `..data` has changed: makes each file of v visible, and removes the links of all others.
 * *progress is incremented for each. */
int links_update(int volume_fd, const struct runtime_volume *v, uint64_t *progress,
                 struct err *err) MUST_CHECK;
/* Makes sure that there is a directory or file to mount on at `path`, which is relative and clean.
 * dir_fd is any volume or subPath; nothing outside of it is touched. -E_* by errno, left in errno.
 */
int links_make_mount_point(int dir_fd, const char *path, bool is_dir) MUST_CHECK;
/* Opens (O_PATH) `path` in the current payload. Fails if the volume has no payload or no such path.
 */
int links_open_payload(int volume_fd, const char *path, int *ret_fd) MUST_CHECK;

/* The file has exactly this content. Follows no link. */
bool links_file_holds(int dir_fd, const char *path, struct str content);

#endif
