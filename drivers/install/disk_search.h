/* What precedes matching a disk selector (machine/config/disk_selector.h) against the machine's
 * disks. */
#ifndef DRIVERS_INSTALL_DISK_SEARCH_H
#define DRIVERS_INSTALL_DISK_SEARCH_H

#include "lib/base/arena.h"

/* Waits until the set of disks has not changed for some seconds, since a disk that appears late
 * could make a match ambiguous. */
void disk_search_settle(struct arena *a);
/* Replaces a link, such as one in /dev/disk, with the device that it names. */
void disk_search_resolve(struct arena *a, char *path, size_t size);
/* The paths of all disks and CDs; ends with NULL. NULL: out of memory. */
const char *const *disk_search_list(struct arena *a);

#endif
