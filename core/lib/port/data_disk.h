/*
 * How volumes are laid out on a data disk:
 *
 *   MOUNT-POINT/keelson-ID/VOLUME
 *
 * ID is a UUID that the disk gets when it is first used. The path of a volume therefore does not
 * exist while its disk is not mounted, nor on any other disk.
 */
#ifndef PORT_DATA_DISK_H
#define PORT_DATA_DISK_H

#include "lib/base/str.h"

#define DATA_DISK_DIRECTORY_PREFIX "keelson-"
/* Annotation of a Node, with the data disks that are ready: {NAME: {path, capacityBytes}}. The path
 * is MOUNT-POINT/keelson-ID. */
#define DATA_DISKS_ANNOTATION "machine.keelson.dev/data-disks"

enum { DATA_DISK_ID_BYTES = 37, DATA_DISKS_MAX = 32 };

/* A UUID in lower case. */
bool data_disk_id_ok(struct str text);
/* The ID in the path of a disk's directory, or of a volume. Empty for any other path. */
struct str data_disk_id_of_directory(struct str path);
struct str data_disk_id_of_volume(struct str path);

#endif
