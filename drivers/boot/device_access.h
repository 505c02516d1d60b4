/* The groups and modes that udev's default rules give to device nodes, with Debian's group IDs. */
#ifndef DRIVERS_BOOT_DEVICE_ACCESS_H
#define DRIVERS_BOOT_DEVICE_ACCESS_H

/* A node that no longer has the kernel's default, 0600 for root, is left as a pod has set it.
 * Failures are logged. */
void device_access_update(void);

#endif
