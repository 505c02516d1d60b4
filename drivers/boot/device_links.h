/* The symbolic links of /dev/disk/by-{id,path,uuid,label,partuuid,partlabel},
 * /dev/serial/by-{id,path}, /dev/dri/by-path and /dev/virtio-ports, and the disks' records for
 * udev's clients (udev_data.h). */
#ifndef DRIVERS_BOOT_DEVICE_LINKS_H
#define DRIVERS_BOOT_DEVICE_LINKS_H

#include "lib/base/err.h"

/* Makes them match the devices that are there. Where two devices claim a name, the boot disk wins,
 * else the first. by-uuid and by-label need the system image. A remote disk (sysfs.h) is never
 * read, so it gets only by-id and by-path, and no record. Concurrent calls take turns. */
int device_links_update(struct err *err) MUST_CHECK;
/* Waits for a running update, and holds off others until the returned descriptor is closed. */
int device_links_lock(struct err *err) MUST_CHECK;

#endif
