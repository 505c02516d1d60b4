/*
 * Records of block devices in udev's database, /run/udev/data/bMAJOR:MINOR. libudev, and with it
 * lsblk and udevadm, reads them without a daemon; so does ceph-volume.
 *
 * lsblk takes a record without ID_FS_TYPE to mean that the device is empty. Content that is
 * neither recognized nor blank therefore has the type "unknown".
 */
#ifndef DRIVERS_BOOT_UDEV_DATA_H
#define DRIVERS_BOOT_UDEV_DATA_H

#include "drivers/boot/device_names.h"
#include "lib/base/buf.h"

#define UDEV_DATA_DIR "/run/udev/data"

/* These append lines to a record. A property that is NULL or empty is left out. */
void udev_data_put(struct buf *record, const char *key, const char *value);
void udev_data_put_link(struct buf *record, const char *path); /* below /dev */
/* What identifies the disk whose directory in /sys is dir. Its partitions have the same. */
void udev_data_put_disk(struct buf *record, struct arena *a, const char *dir,
                        const struct device_names *names);
/* Ends the record, and replaces the file in UDEV_DATA_DIR. */
int udev_data_write(struct buf *record, const char *path, struct err *err) MUST_CHECK;

#endif
