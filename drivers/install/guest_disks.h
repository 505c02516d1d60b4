/* Early in the boot: the disks, partitions and CDs of a machine other than its boot disk. */
#ifndef DRIVERS_INSTALL_GUEST_DISKS_H
#define DRIVERS_INSTALL_GUEST_DISKS_H

#include "lib/base/arena.h"

/* In a virtual machine, loads the drivers of PCI disk controllers and SCSI devices that have none,
 * which waits for their disks. Runs no program if there is nothing to load. */
int guest_disks_load_drivers(struct err *err) MUST_CHECK;
/* Their paths in /dev; ends with NULL. */
const char *const *guest_disks_list(struct arena *a);
/* Up to n bytes from the beginning; none if it has no medium. */
struct str guest_disks_read_head(const char *path, char *p, size_t n);

#endif
