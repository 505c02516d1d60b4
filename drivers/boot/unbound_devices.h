/* Explains why disks or NICs of a machine are missing, for its screen. */
#ifndef DRIVERS_BOOT_UNBOUND_DEVICES_H
#define DRIVERS_BOOT_UNBOUND_DEVICES_H

#include "lib/base/buf.h"

/* Appends what is wrong and the remedy for the PCI disk controllers, and with_nics the NICs, that
 * no driver has taken, and for NVMe disks that the firmware hides. root holds dev, proc, sbin and
 * sys. */
void unbound_devices_explain(const char *root, bool with_nics, struct buf *out);

#endif
