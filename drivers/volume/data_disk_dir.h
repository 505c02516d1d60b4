/*
 * The directory keelson-ID that holds the volumes of a data disk (lib/port/data_disk.h). A marker
 * file tells it from a directory of that name that something has created while the disk was away.
 * All of this blocks if the disk does.
 */
#ifndef DRIVERS_VOLUME_DATA_DISK_DIR_H
#define DRIVERS_VOLUME_DATA_DISK_DIR_H

#include "lib/port/data_disk.h"

/* The ID of the directory in a mount point; of several, the lowest. -E_NOT_FOUND: there is none. */
int data_disk_dir_find(const char *mount_point, char ret_id[DATA_DISK_ID_BYTES],
                       struct err *err) MUST_CHECK;
/* Creates or completes it, durably. */
int data_disk_dir_create(const char *mount_point, const char *id, struct err *err) MUST_CHECK;
/* Opens MOUNT-POINT/keelson-ID. -E_UNAVAILABLE: that disk is not mounted there, or is read-only. */
int data_disk_dir_open(const char *path, int *ret_fd, struct err *err) MUST_CHECK;

#endif
