/* port/disk.h on a directory of the machine. */
#ifndef PORT_DISK_DIR_H
#define PORT_DISK_DIR_H

#include "lib/port/disk.h"

/* The files are those of the directory dirfd, which stays the caller's (it is duplicated). Names
 * are plain: no '/', not "." or "..", or -E_BAD_REQUEST. */
int disk_dir_open(int dirfd, struct disk *ret_disk) MUST_CHECK;
/* The same for a file system that may be read-only. Writing to a file fails. */
int disk_dir_open_read_only(int dirfd, struct disk *ret_disk) MUST_CHECK;

#endif
